{{- /* Values that cannot work, or would lose messages, fail here (DEP-4). It renders nothing. */}}
{{- $v := .Values }}
{{- $count := int $v.replicaCount }}
{{- $size := int $v.initialClusterSize }}
{{- $peers := int $v.clusterPeerCount | default $size }}

{{- if ne (mod $size 2) 1 }}
{{- fail (printf "initialClusterSize must be odd (Raft quorum). It is %d; want 1, 3, 5 or more." $size) }}
{{- end }}
{{- if lt $count $size }}
{{- fail (printf "replicaCount (%d) must be at least initialClusterSize (%d)." $count $size) }}
{{- end }}
{{- if and (eq $size 1) (gt $count 1) }}
{{- fail (printf "initialClusterSize 1 is a node that stays alone, and replicaCount is %d: install a cluster with initialClusterSize 3." $count) }}
{{- end }}
{{- if or (lt $peers $size) (ge $peers (mul 2 $size)) }}
{{- fail (printf "clusterPeerCount (%d) must be at least initialClusterSize (%d), and less than twice that." $peers $size) }}
{{- end }}

{{- if gt $size 1 }}
{{- if gt (int $v.narad.defaultReplicas) $count }}
{{- fail (printf "narad.defaultReplicas (%v) must be at most replicaCount (%d): each copy needs a node." $v.narad.defaultReplicas $count) }}
{{- end }}
{{- if and $v.security.enabled (not (or $v.security.clusterTLS.enabled ($v.networkPolicy).enabled $v.security.allowPlaintextRaft)) }}
{{- fail "Nothing protects Raft's port: set security.clusterTLS.enabled, networkPolicy.enabled, or security.allowPlaintextRaft if something else fences it." }}
{{- end }}
{{- if not (or $v.security.enabled $v.security.allowInsecureCluster) }}
{{- fail "With security.enabled off anybody may do anything: set security.allowInsecureCluster if that is meant." }}
{{- end }}
{{- end }}

{{- /* Variables win over the file. They are called NARAD_<SECTION>_<KEY>, or as $renamed says. */}}
{{- $variables := concat (keys (include "narad.settings" . | fromYaml)) (list "NARAD_NODE_ID" "NARAD_CLUSTER_ZONE") }}
{{- $renamed := dict "cluster.node_id" "NARAD_NODE_ID" "storage.data_dir" "NARAD_DATA_DIR" }}
{{- range list "cert" "key" "ca" }}
{{- $_ := set $renamed (printf "security.cluster_tls_%s_file" .) (printf "NARAD_CLUSTER_TLS_%s_FILE" (upper .)) }}
{{- end }}
{{- range $section, $settings := $v.narad.config }}
{{- range $key, $_ := $settings }}
{{- $name := printf "%s.%s" $section $key }}
{{- $variable := get $renamed $name | default (printf "NARAD_%s_%s" $section $key | upper) }}
{{- if hasKey ($v.extraEnv | default dict) $variable }}
{{- fail (printf "narad.config.%s is overridden by extraEnv.%s: set only one of them." $name $variable) }}
{{- else if has $variable $variables }}
{{- $value := "the chart's value for it (see values.yaml)" }}
{{- range list (camelcase $key | untitle) (print $section (camelcase $key)) }}
{{- if hasKey $v.narad . }}{{ $value = print "narad." . }}{{ end }}
{{- end }}
{{- fail (printf "narad.config.%s is overridden by the chart's %s: set %s instead." $name $variable $value) }}
{{- end }}
{{- end }}
{{- end }}

{{- if and (not $v.security.enabled) (include "narad.remotes" $v.remotes) }}
{{- fail "remotes settings require security.enabled." }}
{{- end }}
{{- if and $v.awaitRestore (or .Release.IsUpgrade (not $v.persistence.enabled)) }}
{{- fail "awaitRestore runs no nodes: it is for helm install, with persistence.enabled. After the restore, uninstall, and install without it." }}
{{- end }}
{{- if and $v.serviceMonitor.enabled (not $v.metrics.enabled) }}
{{- fail "serviceMonitor.enabled requires metrics.enabled." }}
{{- end }}
{{- if and $v.traefik.enabled (not $v.service.internal.enabled) }}
{{- fail "traefik.enabled requires service.internal.enabled." }}
{{- end }}

{{- /* helm template and rollbacks look nothing up: there the guard stands alone. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "narad.fullname" .) }}
{{- if and (lt $count (int .spec.replicas)) (ne (int $v.allowScaleInTo) $count) }}
{{- fail (printf "replicaCount (%d) is below the %v pods that run: set allowScaleInTo=%d to take the others out of the cluster, or replicaCount=%v to keep them. If kubectl scale added them, Helm 4 also needs --force-conflicts to take them out." $count .spec.replicas $count .spec.replicas) }}
{{- end }}
{{- $was := dig "metadata" "annotations" "narad/initial-cluster-size" $size . | int }}
{{- if ne $was $size }}
{{- fail (printf "initialClusterSize (%d) must stay %d, as it was installed: scale with replicaCount alone." $size $was) }}
{{- end }}
{{- end }}
