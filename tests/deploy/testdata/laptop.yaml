replicaCount: 1
initialClusterSize: 1
onePodPerHost: false
security: {enabled: false}
persistence: {enabled: false}
metrics: {enabled: false}
networkPolicy: null
podDisruptionBudget: {enabled: false}
scaleInGuard: {enabled: false}
serviceAccount: {create: false}
