replicaCount: 7
initialClusterSize: 5
clusterPeerCount: 7
service:
  loadBalancer: {enabled: true, loadBalancerSourceRanges: [192.0.2.0/24]}
traefik: {enabled: true, middlewares: [{name: limit}], tls: {secretName: public}}
podDisruptionBudget: {maxUnavailable: "", minAvailable: 6}
narad:
  pprof: {enabled: true}
networkPolicy:
  pprofFrom: [{podSelector: {matchLabels: {app: profiler}}}]
  extraIngress: [{ports: [{port: 15090}]}]
topologySpreadConstraints:
  - {topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app.kubernetes.io/name: narad}}}
remotes:
  allowedHosts: ["*.example.com"]
  allowedPorts: [443, 7942]
  allowAddresses: [127.0.0.0/8]
  apiHopEncrypted: true
