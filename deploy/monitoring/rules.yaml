# Prometheus alerts; docs/runbooks.md says what to do about each. critical: wake somebody.
# A cluster is the targets of one job in one namespace, if there is such a label.
# "x > 0 unless x offset" catches a counter whose first sample is not 0, which increase() misses.
groups:
  - name: narad-health
    rules:
      - alert: NaradNodeDown
        expr: up == 0 and on (namespace, job, instance) last_over_time(narad_build_info[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not respond to scrapes."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradnodedown

      - alert: NaradVoterMissing
        expr: max by (namespace, job) (narad_raft_voters) > count by (namespace, job) (narad_raft_voters)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has {{ $value }} voters, but fewer nodes report metrics."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradvotermissing

      - alert: NaradAbsent
        expr: absent(narad_build_info)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No node reports metrics."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradabsent

      - alert: NaradNodeNotReady
        expr: narad_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradnodenotready

      - alert: NaradNoRaftLeader
        expr: narad_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no Raft leader."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradnoraftleader

      - alert: NaradHeartbeatsFailing
        expr: narad_member_heartbeat_failures > 0 or narad_dead_marking_refused == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Heartbeats from or to {{ $labels.instance }} do not arrive."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradheartbeatsfailing

      - alert: NaradPartitionsWithoutLeader
        expr: max by (namespace, job) (narad_partitions_without_leader) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no reachable leader."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradpartitionswithoutleader

      - alert: NaradUnderReplicated
        expr: max by (namespace, job) (narad_partitions_under_replicated) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have too few in-sync replicas."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradunderreplicated

      - alert: NaradServerErrors
        expr: |
          sum by (namespace, job, instance) (rate(narad_http_requests_total{route=~".* /v1/.*", status=~"5.."}[5m]))
            / sum by (namespace, job, instance) (rate(narad_http_requests_total{route=~".* /v1/.*"}[5m])) > 0.05
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | humanizePercentage }} of its requests."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradservererrors

      - alert: NaradProduceLatched
        expr: narad_ingress_wal_failed == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects produces until it is restarted."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradproducelatched

      - alert: NaradMetastoreStalled
        expr: narad_metastore_apply_stalled == 1 or narad_metastore_apply_stopped == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its metadata."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradmetastorestalled

      - alert: NaradDiskFailing
        expr: |
          increase(narad_errors_total{component="storage"}[15m]) > 0
            or narad_hung_partitions > 0
            or narad_ingress_unreadable_records > 0
            or narad_consumer_offset_stranded_partitions > 0
            or sum by (namespace, job, instance) (increase(narad_consumer_read_errors_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is failing or unresponsive."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naraddiskfailing

      - alert: NaradMessagesDamaged
        expr: |
          increase(narad_consumer_corrupt_skipped_total[15m]) > 0
            or (narad_consumer_corrupt_skipped_total > 0 unless narad_consumer_corrupt_skipped_total offset 15m)
            or increase(narad_ingress_damaged_records_total[15m]) > 0
            or (narad_ingress_damaged_records_total > 0 unless narad_ingress_damaged_records_total offset 15m)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has skipped damaged messages."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradmessagesdamaged

      - alert: NaradCertificateExpiring
        expr: |
          narad_raft_tls_cert_not_after_seconds - time() < 7 * 86400
            or narad_http_tls_cert_not_after_seconds - time() < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradcertificateexpiring

      - alert: NaradBackupStale
        expr: time() - (max by (namespace, job) (max_over_time(narad_backup_last_success_timestamp_seconds[7d])) != 0) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The last backup is {{ $value | humanizeDuration }} old."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradbackupstale

      - alert: NaradDecommissionBlocked
        expr: max by (namespace, job, node, reason) (narad_decommission_blocked) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} cannot be decommissioned: {{ $labels.reason }}."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naraddecommissionblocked

      - alert: NaradNonvotersStay
        expr: max by (namespace, job) (narad_raft_nonvoters) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A node has joined but has not become a voter."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradnonvotersstay

      - alert: NaradAuthFlood
        expr: |
          sum by (namespace, job, instance) (rate(narad_http_requests_total{status=~"401|429"}[5m])) > 5
            and on (namespace, job, instance) max_over_time(narad_auth_verify_queued[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is receiving many wrong passwords."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradauthflood

      - alert: NaradMetricsFrozen
        expr: time() - narad_poller_last_success_timestamp_seconds > 120
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Some gauges of {{ $labels.instance }} are out of date."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradmetricsfrozen

  - name: narad-backlog
    rules:
      - alert: NaradConsumersBehind
        expr: |
          max by (namespace, job, topic) (narad_oldest_unconsumed_message_age_seconds) > 900
            and sum by (namespace, job, topic) (max_over_time(narad_messages_consumed_total[1d])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The oldest unacked message of {{ $labels.topic }} has waited for {{ $value | humanizeDuration }}."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradconsumersbehind

      - alert: NaradAckedAheadFull
        expr: max by (namespace, job, topic) (narad_topic_blocked_partitions{cap="max_acked_ahead_per_partition"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A partition of {{ $labels.topic }} delivers only messages that have failed."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradackedaheadfull

      - alert: NaradDeadLettersGrowing
        expr: sum by (namespace, job, topic) (increase(narad_dead_letters_total[30m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The dead-letter topic of {{ $labels.topic }} is growing."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naraddeadlettersgrowing

      - alert: NaradMessagesExpired
        expr: |
          sum by (namespace, job, topic) (narad_consumer_dropped_messages) > 0
            and sum by (namespace, job, topic) (max_over_time(narad_messages_consumed_total[1d])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Retention has deleted {{ $value }} unacked messages of {{ $labels.topic }}."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradmessagesexpired

      - alert: NaradDispatchBehind
        expr: narad_ingress_dispatch_oldest_age_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Messages accepted by {{ $labels.instance }} do not reach their partitions."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naraddispatchbehind

      - alert: NaradChildBehind
        expr: max by (namespace, job, parent, child) (narad_fanout_due_lag_seconds) > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Delayed messages for {{ $labels.child }} are {{ $value | humanizeDuration }} overdue."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradchildbehind

      - alert: NaradChildLostMessages
        expr: |
          increase(narad_fanout_child_dropped_messages[15m]) > 0
            or (narad_fanout_child_dropped_messages > 0 unless narad_fanout_child_dropped_messages offset 15m)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.child }} will never get some messages of {{ $labels.parent }}."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradchildlostmessages

  - name: narad-capacity
    rules:
      - alert: NaradDiskFillingUp
        expr: |
          predict_linear(narad_data_dir_available_bytes[6h], 24 * 3600) < 0
            and narad_data_dir_available_bytes < narad_data_dir_size_bytes
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The volume of {{ $labels.instance }} is half full, and will be full within a day."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naraddiskfillingup

      - alert: NaradDiskAlmostFull
        expr: |
          narad_data_dir_available_bytes < 0.1 * narad_data_dir_size_bytes
            or narad_data_dir_available_bytes < 256 * 1024 * 1024
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naraddiskalmostfull

      - alert: NaradFileDescriptors
        expr: process_open_fds / process_max_fds > 0.8 and on (namespace, job, instance) narad_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradfiledescriptors

      - alert: NaradBatchBodyBudget
        expr: rate(narad_http_batch_body_budget_rejections_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects large batches because its memory budget is used up."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradbatchbodybudget

      - alert: NaradMetastoreGrowth
        expr: delta(narad_metastore_fsm_bytes[1d]) > 64 * 1024 * 1024
        labels: {severity: warning}
        annotations:
          summary: "The metadata of {{ $labels.instance }} grew by {{ $value | humanize1024 }}B in a day."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradmetastoregrowth

      - alert: NaradDataSetAside
        expr: narad_quarantined_copies > 0 or narad_orphan_topic_dirs > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps data that it does not serve."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naraddatasetaside

      - alert: NaradRetentionPanicked
        expr: increase(narad_retention_panics_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Retention failed on a partition of {{ $labels.instance }}."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradretentionpanicked

  - name: narad-remotes
    rules:
      - alert: NaradRemoteLinkStalled
        expr: max by (namespace, job, parent, child, state) (narad_fanout_remote_state{state!~"running|paused|unavailable|throttled|unknown"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The remote child {{ $labels.child }} has stopped: {{ $labels.state }}."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradremotelinkstalled

      - alert: NaradRemoteBehind
        expr: | # a child with a delay is behind by that on purpose
          max by (namespace, job, parent, child) (narad_fanout_remote_lag_seconds) > 300
            unless max by (namespace, job, parent, child) (narad_fanout_due_lag_seconds) < 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The target of {{ $labels.child }} is {{ $value | humanizeDuration }} behind."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradremotebehind

      - alert: NaradRemoteHeadroom
        expr: min by (namespace, job, parent, child) (narad_fanout_remote_retention_headroom_seconds) < 4 * 3600
        labels: {severity: critical}
        annotations:
          summary: "In {{ $value | humanizeDuration }} retention may delete messages that the target of {{ $labels.child }} has not received."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradremoteheadroom

      - alert: NaradRemoteCredential
        expr: narad_remote_credential_state{state!="ready"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the remote {{ $labels.remote }}: {{ $labels.state }}."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradremotecredential

      - alert: NaradRemoteRotationUnfinished
        expr: min by (namespace, job, remote) (narad_remote_credential_key_current) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The password of {{ $labels.remote }} is still encrypted with the previous cluster secret."
          runbook_url: https://github.com/narad-mq/narad/blob/main/docs/runbooks.md#naradremoterotationunfinished
