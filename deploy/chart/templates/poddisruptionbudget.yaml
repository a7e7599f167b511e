{{- $budget := .Values.podDisruptionBudget }}
{{- if $budget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "narad.metadata" (dict "root" .) }}
spec:
  {{- if has $budget.maxUnavailable (list "" nil) }}
  minAvailable: {{ required "podDisruptionBudget needs maxUnavailable or minAvailable." $budget.minAvailable }}
  {{- else }}
  maxUnavailable: {{ $budget.maxUnavailable }}
  {{- end }}
  selector:
    matchLabels: {{- include "narad.selector" . | nindent 6 }}
{{- end }}
