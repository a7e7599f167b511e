{{/*
The settings of a node, by variable: commands that are run in its pod see them too. Nothing here
may depend on replicaCount, or scaling would restart every pod.
*/}}
{{- define "narad.settings" -}}
{{- $v := .Values }}
{{- $ports := $v.service.ports }}
{{- $size := int $v.initialClusterSize }}
NARAD_HTTP_ADDR: ":{{ $ports.api }}"
{{- if $v.metrics.enabled }}
NARAD_HTTP_METRICS_ADDR: ":{{ $ports.metrics }}"
{{- end }}
{{- if $v.narad.pprof.enabled }}
NARAD_HTTP_PPROF_ADDR: ":{{ $ports.pprof }}"
{{- end }}
NARAD_DATA_DIR: /var/lib/narad
# For the narad command, in kubectl exec.
NARAD_ADDR: {{ include "narad.scheme" . }}://$(NARAD_NODE_ID).{{ include "narad.domain" . }}:{{ $ports.api }}

{{- if eq $size 1 }}
NARAD_CLUSTER_ADDR: 127.0.0.1:{{ $ports.cluster }}
{{- else }}
{{- $ids := list }}
{{- $peers := list }}
{{- range until (int $v.clusterPeerCount | default $size) }}
{{- $id := printf "%s-%d" (include "narad.fullname" $) . }}
{{- $ids = append $ids $id }}
{{- $peers = append $peers (printf "%s@%s.%s:%v" $id $id (include "narad.domain" $) $ports.cluster) }}
{{- end }}
NARAD_CLUSTER_ADDR: ":{{ $ports.cluster }}"
NARAD_CLUSTER_ADVERTISE_ADDR: $(NARAD_NODE_ID).{{ include "narad.domain" . }}:{{ $ports.cluster }}
NARAD_CLUSTER_PEERS: {{ join "," $peers }}
NARAD_CLUSTER_INITIAL_MEMBERS: {{ slice $ids 0 (min $size (len $ids)) | join "," }}
NARAD_TOPIC_DEFAULT_REPLICAS: {{ $v.narad.defaultReplicas }}
{{- end }}

{{- with $v.narad }}
NARAD_LOG_LEVEL: {{ .logLevel }}
NARAD_LOG_FORMAT: {{ .logFormat }}
NARAD_HTTP_MAX_CONSUME_WAIT: {{ .maxConsumeWait }}
{{- /* helm upgrade --reuse-values brings the values of an older chart, which lack this one. */}}
NARAD_HTTP_SHUTDOWN_DELAY: {{ .shutdownDelay | default "5s" }}
NARAD_TOPIC_DEFAULT_PARTITIONS: {{ .defaultPartitions }}
NARAD_TOPIC_MAX_PARTITIONS: {{ .maxPartitions }}
NARAD_TOPIC_DEFAULT_RETENTION_AGE_MS: {{ toJson .defaultRetentionAgeMs }}
NARAD_TOPIC_DEFAULT_VISIBILITY_TIMEOUT_MS: {{ toJson .defaultVisibilityTimeoutMs }}
NARAD_TOPIC_DEFAULT_MAX_IN_FLIGHT_PER_PARTITION: {{ toJson .defaultMaxInFlightPerPartition }}
NARAD_TOPIC_DEFAULT_MAX_ACKED_AHEAD_PER_PARTITION: {{ toJson .defaultMaxAckedAheadPerPartition }}
{{- end }}

{{- with $v.security }}
NARAD_SECURITY_ENABLED: {{ .enabled }}
NARAD_SECURITY_ALLOW_LEGACY_CLUSTER_AUTH: {{ .allowLegacyClusterAuth }}
{{- if not .enabled }}
NARAD_SECURITY_ALLOW_INSECURE_CLUSTER: {{ .allowInsecureCluster }}
{{- if .allowDowngrade }}
NARAD_SECURITY_ALLOW_DOWNGRADE: true
{{- end }}
{{- end }}
{{- if .clusterTLS.enabled }}
NARAD_CLUSTER_TLS_CERT_FILE: {{ .clusterTLS.mountPath }}/{{ .clusterTLS.certKey }}
NARAD_CLUSTER_TLS_KEY_FILE: {{ .clusterTLS.mountPath }}/{{ .clusterTLS.keyKey }}
NARAD_CLUSTER_TLS_CA_FILE: {{ .clusterTLS.mountPath }}/{{ .clusterTLS.caKey }}
{{- else if or ($v.networkPolicy).enabled .allowPlaintextRaft }}
NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT: true
{{- end }}
{{- if .apiTLS.enabled }}
NARAD_HTTP_TLS_CERT_FILE: {{ .apiTLS.mountPath }}/{{ .apiTLS.certKey }}
NARAD_HTTP_TLS_KEY_FILE: {{ .apiTLS.mountPath }}/{{ .apiTLS.keyKey }}
{{- if .apiTLS.caKey }}
NARAD_CA_FILE: {{ .apiTLS.mountPath }}/{{ .apiTLS.caKey }}
{{- end }}
{{- end }}
{{- end }}
{{- include "narad.remotes" .Values.remotes }}
{{- end }}

{{/* The settings of remotes that are off their defaults. */}}
{{- define "narad.remotes" -}}
{{- with .allowedHosts }}
NARAD_REMOTES_ALLOWED_HOSTS: {{ join "," . | quote }}
{{- end }}
{{- if ne (join "," .allowedPorts) "443" }}
NARAD_REMOTES_ALLOWED_PORTS: {{ join "," .allowedPorts | quote }}
{{- end }}
{{- with .allowAddresses }}
NARAD_REMOTES_ALLOW_ADDRESSES: {{ join "," . | quote }}
{{- end }}
{{- if .apiHopEncrypted }}
NARAD_REMOTES_API_HOP_ENCRYPTED: true
{{- end }}
{{- end }}
