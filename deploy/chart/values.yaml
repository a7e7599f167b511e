# docs/kubernetes.md tells how to install, scale and upgrade.
# values.schema.json refuses names that are not here.

# Nodes. The only number that is changed to scale, and it restarts none of them.
replicaCount: 3
# Pods that begin the cluster together: odd, and never changed. 1 is a node that stays alone.
initialClusterSize: 3
# Pods that a node with an empty volume asks for its cluster; 0 = initialClusterSize.
# Changing it restarts every pod.
clusterPeerCount: 0
# Approves a lower replicaCount of exactly this size.
allowScaleInTo: 0
# Lets an upgrade through while a pod is down or a replica is out of sync. Set it on the command
# line for one repair: the upgrade may take a second pod down.
allowUnhealthyUpgrade: false
# Installs pods that have their volumes and settings and run no node, for `narad restore`.
awaitRestore: false

# A Job before each upgrade and rollback: no pod is deleted while it is a member, and none is
# restarted while another is down.
scaleInGuard:
  enabled: true
  # Have members leave where allowScaleInTo approves it. With false it only refuses.
  decommission: true
  activeDeadlineSeconds: 3600
  podAnnotations: {}
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 128Mi}

image:
  repository: ghcr.io/narad-mq/narad
  # Pin a release.
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: []
nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

# docs/configuration.md says what these mean.
narad:
  logLevel: info
  logFormat: json
  pprof:
    enabled: false
  # Copies of each partition; on a node that stays alone it is 1.
  defaultReplicas: 3
  defaultPartitions: 3
  maxPartitions: 108
  # 12 hours, where the binary has 7 days. Older messages are deleted, acked or not.
  defaultRetentionAgeMs: 43200000
  defaultVisibilityTimeoutMs: 30000
  defaultMaxInFlightPerPartition: 131072
  defaultMaxAckedAheadPerPartition: 131072
  # From 30s on, set NARAD_HTTP_WRITE_TIMEOUT in extraEnv to more.
  maxConsumeWait: 20s
  # How long a pod keeps serving after SIGTERM, while Services and proxies stop sending it requests.
  shutdownDelay: 5s
  # The configuration file, for settings that have no value here. An edit restarts no pod.
  config: {}
# Further variables, as NAME: value. They win over those that values here stand for.
extraEnv: {}

security:
  # To change this, restart all pods at once: a rolling upgrade stalls at the first one. The
  # commands, and the way back by allowDowngrade: docs/kubernetes.md, "Turn security on".
  enabled: true
  # The Secret, which you make; "" = <name>-security.
  existingSecret: ""
  clusterSecretKey: cluster-secret
  # Optional: there while the passwords of remotes are sealed anew.
  clusterSecretPreviousKey: cluster-secret-previous
  # Optional, but the scale-in guard signs in with it: keep it current.
  adminPasswordKey: admin-password
  # TLS on the API port. The guard needs *.<name>-headless.<namespace>.svc.<clusterDomain>
  # among the names of the certificate.
  apiTLS:
    enabled: false
    secretName: narad-api-tls
    mountPath: /etc/narad-api-tls
    certKey: tls.crt
    keyKey: tls.key
    # "" if the Secret has none: the guard then trusts the public authorities.
    caKey: ca.crt
  # Mutual TLS on Raft's port: a certificate for narad-cluster.local, as server and client.
  clusterTLS:
    enabled: false
    secretName: narad-cluster-tls
    mountPath: /etc/narad-cluster-tls
    certKey: tls.crt
    keyKey: tls.key
    caKey: ca.crt
  # Says that something outside this chart fences Raft's port.
  allowPlaintextRaft: false
  # Lets several nodes run with security off.
  allowInsecureCluster: false
  # Lets them do so in a cluster that was secured.
  allowDowngrade: false
  allowLegacyClusterAuth: false

# Replication to other clusters. Needs security.
remotes:
  allowedHosts: []
  allowedPorts: [443]
  allowAddresses: []
  apiHopEncrypted: false

# Only the release's pods reach the ports between nodes, if the network plugin enforces policies.
networkPolicy:
  enabled: true
  # Lists of NetworkPolicyPeer. Empty: from anywhere, but pprof from nowhere.
  apiFrom: []
  metricsFrom: []
  pprofFrom: []
  extraIngress: []

service:
  ports: {api: 7942, cluster: 7943, metrics: 9100, pprof: 6060}
  headless:
    annotations: {}
  internal:
    enabled: true
    type: ClusterIP
    annotations: {}
  loadBalancer:
    enabled: false
    type: LoadBalancer
    annotations: {}
    externalTrafficPolicy: Cluster
    loadBalancerSourceRanges: []

traefik:
  enabled: false
  apiVersion: traefik.io/v1alpha1
  host: narad.example.com
  ingressClass: traefik
  entryPoints: [http]
  middlewares: []
  # spec.tls of the IngressRoute.
  tls: {}
  # With security.apiTLS: the ServersTransport that trusts the nodes' certificate.
  serversTransport: ""
  annotations: {}
  labels: {}
  blockedPathPrefixes: [/metrics]

# A port of its own for /metrics and the liveness probe, without credentials.
metrics:
  enabled: true
  # Of the pods, beside prometheus.io/scrape, /port and /path.
  annotations: {}
serviceMonitor:
  enabled: false
  labels: {}
  interval: 15s
  scrapeTimeout: 10s
prometheusRule:
  # --set-file prometheusRule.rules=deploy/monitoring/rules.yaml
  rules: ""
  labels: {}

persistence:
  # With false a node's data goes with its pod.
  enabled: true
  # Kubernetes lets none of these change once installed.
  size: 10Gi
  storageClassName: ""
  accessModes: [ReadWriteOnce]
  annotations: {}

# A memory limit also sets Go's soft limit.
resources:
  requests: {cpu: 500m, memory: 512Mi}
# A graceful stop takes narad.shutdownDelay, then up to 20 s and http.shutdown_grace.
terminationGracePeriodSeconds: 60
# A pause between the restarts of two pods. Kubernetes 1.33 ignores it for this StatefulSet; what
# keeps a rollout safe is that a pod is not ready until its replicas are in sync.
minReadySeconds: 30
updateStrategy:
  type: RollingUpdate
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
  # Counts where maxUnavailable is "".
  minAvailable: ""

# Two copies on one machine are one. Turn it off to try the chart on a single machine.
onePodPerHost: true
# The label of machines by which pods are spread, and of pods by which copies are.
zoneLabel: topology.kubernetes.io/zone
# Replaces the spreading over zones.
topologySpreadConstraints: []
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

# On everything but selectors and claims, which cannot change.
commonLabels: {}
podLabels: {}
podAnnotations: {}
serviceAccount:
  create: true
  name: ""
  annotations: {}
  automountServiceAccountToken: false
podSecurityContext:
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  runAsUser: 10001
  runAsGroup: 10001
  runAsNonRoot: true
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

startupProbe: {failureThreshold: 30, periodSeconds: 2, timeoutSeconds: 5}
livenessProbe: {failureThreshold: 6, periodSeconds: 10, timeoutSeconds: 5}
readinessProbe: {failureThreshold: 3, periodSeconds: 5, timeoutSeconds: 3}
