# docs/operating/kubernetes.md says how to install, scale, upgrade and restore.

# Where you have pushed what "make image" has made. The tag's default is the chart's appVersion.
image:
  repository: ""
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes, at least 3. Change it with helm, which drains nodes before it stops them. kubectl scale does not.
replicas: 3

# For tools that render the chart without asking the cluster, and so cannot see that replicas was lowered.
# Set it after the first installation. Every upgrade then needs a cluster that answers.
alwaysDrain: false

# Options of the nodes by their names, such as "initial-shards: 16" or "log-format: json".
options: {}

# The largest legal request needs 1Gi. A node sizes its caches by the limit of memory, and its threads by a limit of cpu.
resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 1Gi }

# Each node's volume. Kubernetes refuses to change these after the installation.
storage:
  size: 20Gi
  className: ""

tls:
  # "secrets": you make them. "cert-manager": it makes and renews them. "none": no TLS, and no authentication.
  source: secrets
  # Each has ca.crt, tls.crt and tls.key. The defaults are NAME-node-tls, NAME-root-tls and so on.
  secrets: { node: "", root: "", backup: "", prometheus: "" }
  certManager:
    # Such as { kind: Issuer, name: kv-ca }. Whoever can get a certificate from it can become root. The default is a new CA.
    issuerRef: {}
    # Further names by which clients reach the nodes.
    dnsNames: []

# A secret whose key "password" becomes root's first password. By default the chart makes NAME-root-password.
rootPasswordSecret: ""

service:
  type: ClusterIP
  annotations: {}

# "required" leaves a pod pending if it would make the zones uneven, and needs the zone's label on every host.
zones: preferred

backup:
  enabled: false
  # Either s3://BUCKET/PREFIX, or the name of a PersistentVolumeClaim of yours that all hosts can mount at once (ReadWriteMany).
  s3: ""
  claim: ""
  # A secret with the variables AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, and perhaps AWS_ENDPOINT_URL.
  s3Secret: ""
  # A secret whose key "backup.key" encrypts the backups.
  keySecret: ""
  keep: 7d

# The text of a plan of "shardctl restore plan". It is for "helm template --show-only templates/restore.yaml".
restorePlan: ""

# For the Prometheus Operator.
monitoring:
  enabled: false
  interval: 15s
  # Those by which your Prometheus selects ServiceMonitors and rules.
  labels: {}
  # --set-file monitoring.rules=deploy/monitoring/alerts.yml. One copy covers all clusters that a Prometheus scrapes.
  rules: ""

# Of the backup agent and the jobs.
toolResources:
  requests: { cpu: 50m, memory: 128Mi }
  limits: { memory: 512Mi }

# The rest holds for all pods.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# NAME is the release's name if that contains "raftkv", else RELEASE-raftkv. The nodes are named after it, so it must never change.
fullnameOverride: ""
clusterDomain: cluster.local
