{{- $policy := .Values.networkPolicy }}
{{- $ports := .Values.service.ports }}
{{- if ($policy).enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "narad.metadata" (dict "root" .) }}
spec:
  podSelector:
    matchLabels: {{- include "narad.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: {{ $ports.cluster }}, protocol: TCP}
        - {port: {{ $ports.api }}, protocol: UDP}
      from:
        - podSelector:
            matchLabels: {{- include "narad.selector" . | nindent 14 }}
    - ports:
        - {port: {{ $ports.api }}, protocol: TCP}
      {{- with $policy.apiFrom }}
      from:
        {{- toYaml . | nindent 8 }}
        - podSelector:
            matchLabels: {{- include "narad.guardSelector" $ | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "narad.selector" $ | nindent 14 }}
      {{- end }}
    {{- if .Values.metrics.enabled }}
    - ports:
        - {port: {{ $ports.metrics }}, protocol: TCP}
      {{- with $policy.metricsFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if and .Values.narad.pprof.enabled $policy.pprofFrom }}
    - ports:
        - {port: {{ $ports.pprof }}, protocol: TCP}
      from: {{- toYaml $policy.pprofFrom | nindent 8 }}
    {{- end }}
    {{- with $policy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
