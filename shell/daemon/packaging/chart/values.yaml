# Change this with `helm upgrade`, whose hook changes the membership first. `kubectl scale` does not.
replicas: 3

image:
  repository: localhost/quorate
  tag: "" # the chart's version
  pullSecrets: [] # [{name: …}]

storage:
  size: 8Gi
  className: "" # the cluster's default

# Set one of these at installation. The URLs of the members depend on it, so it cannot be switched later.
tls:
  secretName: "" # a Secret with tls.crt, tls.key and ca.crt
  issuerRef: {} # an issuer of cert-manager: {name: …, kind: ClusterIssuer}

auth:
  secretName: "" # a Secret whose key `password` is root's password; needs TLS

backup:
  claimName: "" # the PersistentVolumeClaim for the files; no backups without it
  schedule: "0 * * * *"
  keep: 48
  follow: false # back up continuously instead
  extraArgs: []

# A PodMonitor and alerts for the Prometheus operator.
prometheus:
  enabled: false
  labels: {}

# With false, members only prefer separate nodes.
requireSeparateNodes: false
nodeSelector: {}
tolerations: []
resources:
  requests: {cpu: 100m, memory: 256Mi}
clusterDomain: cluster.local
extraArgs: []
