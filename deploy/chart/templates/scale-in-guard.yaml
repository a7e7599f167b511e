{{- $v := .Values }}
{{- if $v.scaleInGuard.enabled }}
{{- $name := include "narad.fullname" . }}
{{- $tls := $v.security.apiTLS }}
{{- $ownCA := and $tls.enabled $tls.caKey }}
{{- /* The initial members: they are there before any change of size, and after it. */}}
{{- $servers := list }}
{{- range until (int $v.initialClusterSize) }}
{{- $servers = append $servers (printf "%s://%s-%d.%s:%v" (include "narad.scheme" $) $name . (include "narad.domain" $) $v.service.ports.api) }}
{{- end }}
{{- /* A Job that failed stays, for its log. */}}
{{- $hook := dict "helm.sh/hook" "pre-upgrade,pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
apiVersion: batch/v1
kind: Job
{{ include "narad.metadata" (dict "root" . "suffix" "-scale-in-guard" "annotations" $hook) }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ int $v.scaleInGuard.activeDeadlineSeconds }}
  template:
    metadata:
      labels: {{- merge (include "narad.guardSelector" . | fromYaml) $v.commonLabels | toYaml | nindent 8 }}
      annotations: {{- toYaml $v.scaleInGuard.podAnnotations | nindent 8 }}
    spec:
      {{- include "narad.pod" . | nindent 6 }}
      restartPolicy: Never
      # Not the chart's own account: a first GitOps sync runs this before that is made.
      serviceAccountName: {{ ternary "default" (include "narad.serviceAccount" .) $v.serviceAccount.create }}
      automountServiceAccountToken: false
      containers:
        - name: guard
          {{- include "narad.container" . | nindent 10 }}
          args:
            - cluster
            - scale-in
            - {{ $name }}
            - --replicas={{ $v.replicaCount }}
            - --domain={{ include "narad.domain" . }}
            {{- if and $v.scaleInGuard.decommission (eq (int $v.allowScaleInTo) (int $v.replicaCount)) }}
            - --decommission
            {{- end }}
          env:
            - {name: NARAD_ADDR, value: {{ join "," $servers | quote }}}
            {{- if $v.security.enabled }}
            - {name: NARAD_USER, value: admin}
            - name: NARAD_PASS
              valueFrom:
                secretKeyRef: {name: {{ include "narad.secret" . }}, key: {{ $v.security.adminPasswordKey }}, optional: true}
            {{- end }}
            {{- if $ownCA }}
            - {name: NARAD_CA_FILE, value: {{ $tls.mountPath }}/{{ $tls.caKey }}}
            {{- end }}
          resources: {{- toYaml $v.scaleInGuard.resources | nindent 12 }}
      {{- if $ownCA }}
          volumeMounts:
            - {name: api-ca, mountPath: {{ $tls.mountPath }}, readOnly: true}
      volumes:
        - name: api-ca
          secret:
            secretName: {{ $tls.secretName }}
            items:
              - {key: {{ $tls.caKey }}, path: {{ $tls.caKey }}}
      {{- end }}
{{- end }}
