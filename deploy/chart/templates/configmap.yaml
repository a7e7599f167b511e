{{- with .Values.narad.config -}}
apiVersion: v1
kind: ConfigMap
{{ include "narad.metadata" (dict "root" $) }}
data:
  narad.json: | {{- toPrettyJson . | nindent 4 }}
{{- end }}
