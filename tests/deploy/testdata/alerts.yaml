# For each alert the series that make it fire: [while all is well, afterwards].
# A value is constant, "a+b" grows by b a minute, "_" is absent.
NaradNodeDown:
  up: ["1", "0"]
  narad_build_info: ["1", "1"]
NaradVoterMissing:
  narad_raft_voters: ["1", "3"]
NaradAbsent:
  narad_build_info: ["1", "_"]
NaradNodeNotReady:
  narad_ready: ["1", "0"]
NaradNoRaftLeader:
  narad_raft_has_leader: ["1", "0"]
NaradHeartbeatsFailing:
  narad_member_heartbeat_failures: ["0", "4"]
NaradPartitionsWithoutLeader:
  narad_partitions_without_leader: ["0", "2"]
NaradUnderReplicated:
  narad_partitions_under_replicated: ["0", "2"]
NaradServerErrors:
  narad_http_requests_total{route="GET /v1/topics",status="503"}: ["0", "0+60"]
  narad_http_requests_total{route="GET /v1/topics",status="200"}: ["0+60", "600+60"]
NaradProduceLatched:
  narad_ingress_wal_failed: ["0", "1"]
NaradMetastoreStalled:
  narad_metastore_apply_stalled: ["0", "1"]
NaradDiskFailing:
  narad_hung_partitions: ["0", "1"]
NaradMessagesDamaged:
  narad_consumer_corrupt_skipped_total{topic="a"}: ["_", "1"]
NaradCertificateExpiring:
  narad_http_tls_cert_not_after_seconds: ["9000000", "90000"]
NaradBackupStale:
  narad_backup_last_success_timestamp_seconds: ["_", "-100000"]
NaradDecommissionBlocked:
  narad_decommission_blocked{node="n4",reason="no_receivers"}: ["_", "1"]
NaradNonvotersStay:
  narad_raft_nonvoters: ["0", "1"]
NaradAuthFlood:
  narad_http_requests_total{status="401"}: ["0", "0+600"]
  narad_auth_verify_queued: ["0", "3"]
NaradMetricsFrozen:
  narad_poller_last_success_timestamp_seconds: ["0+60", "600"]
NaradConsumersBehind:
  narad_oldest_unconsumed_message_age_seconds{topic="a"}: ["5", "1000"]
  narad_messages_consumed_total{topic="a"}: ["1", "1"]
NaradAckedAheadFull:
  narad_topic_blocked_partitions{topic="a",cap="max_acked_ahead_per_partition"}: ["0", "1"]
NaradDeadLettersGrowing:
  narad_dead_letters_total{topic="a",cause="max_deliveries"}: ["0", "0+1"]
NaradMessagesExpired:
  narad_consumer_dropped_messages{topic="a"}: ["0", "7"]
  narad_messages_consumed_total{topic="a"}: ["1", "1"]
NaradDispatchBehind:
  narad_ingress_dispatch_oldest_age_seconds: ["1", "90"]
NaradChildBehind:
  narad_fanout_due_lag_seconds{parent="a",child="b"}: ["0", "90"]
NaradChildLostMessages:
  narad_fanout_child_dropped_messages{parent="a",child="b"}: ["0", "0+1"]
NaradDiskFillingUp:
  narad_data_dir_available_bytes: ["9000000000", "9000000000-20000000"]
  narad_data_dir_size_bytes: ["10000000000", "10000000000"]
NaradDiskAlmostFull:
  narad_data_dir_available_bytes: ["9000000000", "1000000"]
NaradFileDescriptors:
  process_open_fds: ["100", "900"]
  process_max_fds: ["1000", "1000"]
  narad_build_info: ["1", "1"]
NaradBatchBodyBudget:
  narad_http_batch_body_budget_rejections_total: ["0", "0+5"]
NaradMetastoreGrowth:
  narad_metastore_fsm_bytes: ["1000000", "90000000"]
NaradDataSetAside:
  narad_quarantined_copies: ["0", "1"]
NaradRetentionPanicked:
  narad_retention_panics_total: ["0", "0+1"]
NaradRemoteLinkStalled:
  narad_fanout_remote_state{parent="a",child="b",state="auth_failed"}: ["_", "1"]
  narad_fanout_remote_state{parent="a",child="b",state="running"}: ["1", "1"]
NaradRemoteBehind:
  narad_fanout_remote_lag_seconds{parent="a",child="b"}: ["1", "400"]
NaradRemoteHeadroom:
  narad_fanout_remote_retention_headroom_seconds{parent="a",child="b"}: ["80000", "9000"]
NaradRemoteCredential:
  narad_remote_credential_state{remote="west",state="credential_unreadable"}: ["0", "1"]
NaradRemoteRotationUnfinished:
  narad_remote_credential_key_current{remote="west"}: ["1", "0"]
