# Change this with `helm upgrade`, whose hook changes the membership first. `kubectl scale` does not.
replicas: 3

image:
  repository: localhost/quorate
  tag: "" # the chart's version
  pullSecrets: [] # [{name: …}]

# Kubernetes cannot change these in a StatefulSet.
storage:
  size: 8Gi
  className: "" # the cluster's default

# Set one of these at installation. The URLs of the members depend on it, so it cannot be switched later.
tls:
  secretName: "" # a Secret with tls.crt, tls.key and ca.crt
  issuerRef: {} # an issuer of cert-manager: {name: …, kind: ClusterIssuer}

auth:
  secretName: "" # a Secret whose key `password` is root's password; needs TLS

# Set `to` or `claimName`; there are no backups without one.
backup:
  to: "" # s3://BUCKET/PREFIX
  claimName: "" # the PersistentVolumeClaim for the files
  recipients: [] # public keys of age; a bucket needs one
  # With auth, a Secret whose key `password` is that of the user `backup`. By default, Helm generates one.
  userSecretName: ""
  schedule: "0 * * * *"
  keep: 48
  follow: false # back up continuously instead
  extraArgs: []

# Restore instead of forming an empty cluster. Set it at installation, and unset it afterwards.
restore:
  from: "" # s3://BUCKET/PREFIX; or /backups, which is backup.claimName, or a path in it
  identitySecretName: "" # a Secret whose key `identity` is the private key of age
  extraArgs: [] # such as -time=2026-01-31T12:00:00Z

# How backups and restores reach a bucket.
s3:
  secretName: "" # a Secret with AWS's variables, such as AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL
  serviceAccountName: "" # for a role, instead of an access key
  caSecretName: "" # a Secret with ca.crt, for a private CA

# A PodMonitor and alerts for the Prometheus operator.
prometheus:
  enabled: false
  labels: {}
  # The URL at which you serve docs/runbooks/. Each alert links to its page there.
  runbookBaseUrl: ""

# With false, members only prefer separate nodes.
requireSeparateNodes: false
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# Whether the platform assigns the user and the group, as OpenShift does. Otherwise both are 65532.
platformAssignsUser: false
# The pause between two restarts of a rollout. It must cover the time for which DNS is cached.
# Kubernetes 1.33 and earlier ignore it, and wait only until the member is ready.
minReadySeconds: 30
# For all pods: members, jobs and backups.
resources:
  requests: {cpu: 100m, memory: 256Mi}
clusterDomain: cluster.local
extraArgs: []
