image: {tag: v1.0.0}
imagePullSecrets: [{name: registry}]
commonLabels: {team: orders}
security:
  apiTLS: {enabled: true}
  clusterTLS: {enabled: true}
narad:
  pprof: {enabled: true}
  config:
    storage: {codec: zstd, idle_log_eviction_ms: 3600000, ingress_wal_prealloc: false}
extraEnv: {NARAD_STORAGE_RESERVE_BYTES: 16777216}
remotes: {allowedPorts: [17942], allowAddresses: [127.0.0.0/8]}
service:
  ports: {api: 17942, cluster: 17943, metrics: 19100, pprof: 16060}
networkPolicy:
  apiFrom: [{namespaceSelector: {matchLabels: {team: orders}}}]
  metricsFrom: [{namespaceSelector: {matchLabels: {team: monitoring}}}]
serviceMonitor: {enabled: true, labels: {release: prometheus}}
persistence: {size: 200Gi, storageClassName: fast}
resources:
  limits: {memory: 4Gi}
priorityClassName: high
nodeSelector: {pool: queues}
tolerations: [{key: queues, operator: Exists}]
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: database}}}
