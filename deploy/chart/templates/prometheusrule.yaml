{{- with .Values.prometheusRule.rules -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "narad.metadata" (dict "root" $ "labels" $.Values.prometheusRule.labels) }}
spec: {{- nindent 2 . }}
{{- end }}
