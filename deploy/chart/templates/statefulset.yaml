{{- $v := .Values }}
{{- $name := include "narad.fullname" . }}
{{- $selector := include "narad.selector" . | fromYaml }}
{{- $certificates := dict "api-tls" $v.security.apiTLS "cluster-tls" $v.security.clusterTLS -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "narad.metadata" (dict "root" . "annotations" (dict "narad/initial-cluster-size" (toString $v.initialClusterSize))) }}
spec:
  replicas: {{ $v.replicaCount }}
  serviceName: {{ $name }}-headless
  # No node is ready before others run.
  podManagementPolicy: Parallel
  updateStrategy: {{- toYaml $v.updateStrategy | nindent 4 }}
  minReadySeconds: {{ $v.minReadySeconds }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (dict) $selector $v.podLabels $v.commonLabels | toYaml | nindent 8 }}
      {{- $annotations := deepCopy $v.podAnnotations }}
      {{- if $v.metrics.enabled }}
      {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString $v.service.ports.metrics) "prometheus.io/path" "/metrics" }}
      {{- $annotations = merge $annotations $v.metrics.annotations $scrape }}
      {{- end }}
      annotations: {{- toYaml $annotations | nindent 8 }}
    spec:
      {{- include "narad.pod" . | nindent 6 }}
      serviceAccountName: {{ include "narad.serviceAccount" . }}
      automountServiceAccountToken: {{ $v.serviceAccount.automountServiceAccountToken }}
      terminationGracePeriodSeconds: {{ $v.terminationGracePeriodSeconds }}
      {{- $affinity := deepCopy $v.affinity }}
      {{- if $v.onePodPerHost }}
      {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
      {{- $terms := append (dig "podAntiAffinity" $required list $affinity) $apart }}
      {{- $affinity = mergeOverwrite $affinity (dict "podAntiAffinity" (dict $required $terms)) }}
      {{- end }}
      affinity: {{- toYaml $affinity | nindent 8 }}
      topologySpreadConstraints:
        {{- with $v.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        - topologyKey: {{ $v.zoneLabel }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- toYaml $selector | nindent 14 }}
        {{- end }}
      containers:
        - name: narad
          {{- include "narad.container" . | nindent 10 }}
          args:
            {{- if $v.awaitRestore }}
            # The image has no sleep: this waits for a node that nobody starts.
            - server
            - health
            - --wait=720h
            {{- else }}
            - serve
            {{- end }}
            {{- if $v.narad.config }}
            - --config=/etc/narad/narad.json
            {{- end }}
          env:
            - name: NARAD_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NARAD_CLUSTER_ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['{{ $v.zoneLabel }}']"}
            {{- if $v.security.enabled }}
            - name: NARAD_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: {name: {{ include "narad.secret" . }}, key: {{ $v.security.clusterSecretKey }}}
            - name: NARAD_CLUSTER_SECRET_PREVIOUS
              valueFrom:
                secretKeyRef: {name: {{ include "narad.secret" . }}, key: {{ $v.security.clusterSecretPreviousKey }}, optional: true}
            - name: NARAD_ADMIN_PASSWORD
              valueFrom:
                secretKeyRef: {name: {{ include "narad.secret" . }}, key: {{ $v.security.adminPasswordKey }}, optional: true}
            {{- end }}
            {{- range $key, $value := mergeOverwrite (include "narad.settings" . | fromYaml) $v.extraEnv }}
            - name: {{ $key }}
              {{- /* Without toJson a large number comes out as 4.32e+07. */}}
              value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
            {{- end }}
          ports:
            - {name: api, containerPort: {{ $v.service.ports.api }}, protocol: TCP}
            - {name: rpc, containerPort: {{ $v.service.ports.api }}, protocol: UDP}
            - {name: cluster, containerPort: {{ $v.service.ports.cluster }}, protocol: TCP}
            {{- if $v.metrics.enabled }}
            - {name: metrics, containerPort: {{ $v.service.ports.metrics }}, protocol: TCP}
            {{- end }}
            {{- if $v.narad.pprof.enabled }}
            - {name: pprof, containerPort: {{ $v.service.ports.pprof }}, protocol: TCP}
            {{- end }}
          {{- if not $v.awaitRestore }}
          # Whether a node is alive must not queue behind its clients; whether it is ready must.
          {{- $scheme := include "narad.scheme" . | upper }}
          {{- range $probe, $timing := pick $v "startupProbe" "livenessProbe" }}
          {{ $probe }}:
            {{- if $v.metrics.enabled }}
            httpGet: {path: /healthz, port: metrics, scheme: HTTP}
            {{- else }}
            httpGet: {path: /healthz, port: api, scheme: {{ $scheme }}}
            {{- end }}
            {{- toYaml $timing | nindent 12 }}
          {{- end }}
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ $scheme }}}
            {{- toYaml $v.readinessProbe | nindent 12 }}
          {{- end }}
          resources: {{- toYaml $v.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/narad}
            {{- if $v.narad.config }}
            - {name: config, mountPath: /etc/narad, readOnly: true}
            {{- end }}
            {{- range $volume, $tls := $certificates }}
            {{- if $tls.enabled }}
            - {name: {{ $volume }}, mountPath: {{ $tls.mountPath }}, readOnly: true}
            {{- end }}
            {{- end }}
      volumes:
        {{- if not $v.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- if $v.narad.config }}
        - {name: config, configMap: {name: {{ $name }}}}
        {{- end }}
        {{- range $volume, $tls := $certificates }}
        {{- if $tls.enabled }}
        - {name: {{ $volume }}, secret: {secretName: {{ $tls.secretName }}}}
        {{- end }}
        {{- end }}
  {{- if $v.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with $v.persistence.annotations }}
        annotations: {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: {{ toJson $v.persistence.accessModes }}
        {{- with $v.persistence.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ $v.persistence.size }}}
  {{- end }}
