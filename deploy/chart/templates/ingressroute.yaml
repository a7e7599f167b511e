{{- $t := .Values.traefik }}
{{- if $t.enabled -}}
apiVersion: {{ $t.apiVersion }}
kind: IngressRoute
{{ include "narad.metadata" (dict "root" . "labels" $t.labels "annotations" (merge (dict "kubernetes.io/ingress.class" $t.ingressClass) $t.annotations)) }}
spec:
  entryPoints: {{ toJson $t.entryPoints }}
  routes:
    - kind: Rule
      match: "Host(`{{ $t.host }}`){{ range $t.blockedPathPrefixes }} && !PathPrefix(`{{ . }}`){{ end }}"
      middlewares: {{ toJson $t.middlewares }}
      services:
        - name: {{ include "narad.fullname" . }}
          port: api
          scheme: {{ include "narad.scheme" . }}
          {{- with $t.serversTransport }}
          serversTransport: {{ . }}
          {{- end }}
  {{- with $t.tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
