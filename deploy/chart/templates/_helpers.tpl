{{- define "narad.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 48 | trimSuffix "-" }}
{{- end }}

{{/* At most 48 characters, so that 63 hold the longest suffix too. */}}
{{- define "narad.fullname" -}}
{{- $name := include "narad.name" . }}
{{- $full := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) }}
{{- .Values.fullnameOverride | default $full | trunc 48 | trimSuffix "-" }}
{{- end }}

{{/* Each pod has its name below this one. */}}
{{- define "narad.domain" -}}
{{ include "narad.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "narad.scheme" -}}
{{ ternary "https" "http" .Values.security.apiTLS.enabled }}
{{- end }}

{{- define "narad.secret" -}}
{{ .Values.security.existingSecret | default (printf "%s-security" (include "narad.fullname" .)) }}
{{- end }}

{{- define "narad.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "narad.fullname" .) "default" .Values.serviceAccount.create) }}
{{- end }}

{{- define "narad.selector" -}}
app.kubernetes.io/name: {{ include "narad.name" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The guard is no node: no Service, budget or rule between nodes may select it. */}}
{{- define "narad.guardSelector" -}}
app.kubernetes.io/name: {{ include "narad.name" . }}-scale-in-guard
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The metadata of an object, from root and, if given, name or suffix, labels, annotations. */}}
{{- define "narad.metadata" -}}
{{- $r := .root }}
{{- $helm := dict "app.kubernetes.io/managed-by" $r.Release.Service "helm.sh/chart" (printf "%s-%s" $r.Chart.Name $r.Chart.Version | replace "+" "_") -}}
metadata:
  name: {{ .name | default (print (include "narad.fullname" $r) (.suffix | default "")) }}
  namespace: {{ $r.Release.Namespace | quote }}
  labels: {{- merge (include "narad.selector" $r | fromYaml) $helm (.labels | default dict) $r.Values.commonLabels | toYaml | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* What the pods of the nodes and of the guard have in common. */}}
{{- define "narad.pod" -}}
# A Service named narad would set variables that look like settings.
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "narad.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}
