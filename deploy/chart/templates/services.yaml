{{- $s := .Values.service -}}
apiVersion: v1
kind: Service
{{ include "narad.metadata" (dict "root" . "suffix" "-headless" "labels" (dict "app.kubernetes.io/component" "headless") "annotations" $s.headless.annotations) }}
spec:
  clusterIP: None
  # Nodes have to find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "narad.selector" . | nindent 4 }}
  ports:
    - {name: api, port: {{ $s.ports.api }}, targetPort: api}
    - {name: cluster, port: {{ $s.ports.cluster }}, targetPort: cluster}
    {{- if .Values.metrics.enabled }}
    - {name: metrics, port: {{ $s.ports.metrics }}, targetPort: metrics}
    {{- end }}
{{- if $s.internal.enabled }}
---
apiVersion: v1
kind: Service
{{ include "narad.metadata" (dict "root" . "annotations" $s.internal.annotations) }}
spec:
  type: {{ $s.internal.type }}
  selector: {{- include "narad.selector" . | nindent 4 }}
  ports:
    - {name: api, port: {{ $s.ports.api }}, targetPort: api}
    {{- if and .Values.metrics.enabled (eq $s.internal.type "ClusterIP") }}
    - {name: metrics, port: {{ $s.ports.metrics }}, targetPort: metrics}
    {{- end }}
{{- end }}
{{- if $s.loadBalancer.enabled }}
---
apiVersion: v1
kind: Service
{{ include "narad.metadata" (dict "root" . "suffix" "-lb" "annotations" $s.loadBalancer.annotations) }}
spec:
  {{- pick $s.loadBalancer "type" "externalTrafficPolicy" "loadBalancerSourceRanges" | toYaml | nindent 2 }}
  selector: {{- include "narad.selector" . | nindent 4 }}
  ports:
    - {name: api, port: {{ $s.ports.api }}, targetPort: api}
{{- end }}
