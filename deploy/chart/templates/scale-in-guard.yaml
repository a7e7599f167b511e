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
{{- /*
Two Jobs, because a rollback runs the hook as it was rendered for the revision it returns to:
that revision's allowUnhealthyUpgrade must not count then, and no value can be set (DEP-11).
*/}}
{{- $upgrade := dict "hook" "pre-upgrade" "suffix" "-scale-in-guard" "healthy" (empty $v.allowUnhealthyUpgrade | ternary "all" "") }}
{{- $rollback := dict "hook" "pre-rollback" "suffix" "-rollback-guard" "healthy" "all-but-last" }}
{{- /* A node alone has no quorum to lose, and with OnDelete Kubernetes restarts no pod. */}}
{{- $rolls := and (gt (int $v.initialClusterSize) 1) (ne (($v.updateStrategy).type | default "") "OnDelete") }}
{{- range $job := list $upgrade $rollback }}
{{- with $ }}
{{- /* A Job that failed stays, for its log. */}}
{{- $hook := dict "helm.sh/hook" $job.hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
---
apiVersion: batch/v1
kind: Job
{{ include "narad.metadata" (dict "root" . "suffix" $job.suffix "annotations" $hook) }}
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
            {{- if and $rolls $job.healthy }}
            {{- /* Not a flag: an older image would fail on one. */}}
            - {name: NARAD_REQUIRE_HEALTHY, value: {{ $job.healthy }}}
            {{- end }}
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
{{- end }}
{{- end }}
