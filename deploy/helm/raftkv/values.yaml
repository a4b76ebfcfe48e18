# See docs/operating/kubernetes.md for how to install, scale, upgrade and restore.

# The image that you built with "make image" and pushed to your registry. The tag defaults to the chart's appVersion.
image:
  repository: ""
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes, at least 3. Scale with helm, which drains nodes before stopping them; kubectl scale does not drain.
replicas: 3

# Run the drain hook on every upgrade. Enable this if your tool renders the chart without cluster access ("helm template"), because it
# cannot detect a scale-down. Set it only after the first installation: every upgrade then requires a responsive cluster.
alwaysDrain: false

# Node options by name, such as "initial-shards: 16" or "log-format: json". See docs/reference/options.md.
options: {}

# A node needs 1Gi to handle the largest allowed request. It sizes its caches from the memory limit and its threads from the CPU limit.
resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 1Gi }

# The volume of each node. Kubernetes does not allow changing these values after installation.
storage:
  size: 20Gi
  className: ""

tls:
  # Where certificates come from. With "secrets" you provide them, and with "cert-manager" they are issued and renewed automatically.
  # "none" disables both TLS and authentication.
  source: secrets
  # The names of the TLS secrets, each with ca.crt, tls.crt and tls.key. The defaults are NAME-node-tls, NAME-root-tls and so on.
  secrets: { node: "", root: "", backup: "", prometheus: "" }
  certManager:
    # The issuer to use, such as { kind: Issuer, name: kv-ca }. By default, the chart creates a new CA.
    # Anyone who can get a certificate from this issuer can authenticate as root.
    issuerRef: {}
    # Additional DNS names that clients use to reach the nodes.
    dnsNames: []

# A secret whose "password" key holds the initial root password. By default, the chart creates NAME-root-password.
rootPasswordSecret: ""

service:
  type: ClusterIP
  annotations: {}

# How strictly to spread pods across zones: "preferred" or "required". With "required", every host needs a zone label, and a pod stays
# pending if scheduling it would unbalance the zones.
zones: preferred

backup:
  enabled: false
  # The backup destination. Set either s3 to s3://BUCKET/PREFIX, or claim to an existing ReadWriteMany PersistentVolumeClaim.
  s3: ""
  claim: ""
  # A secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and optionally AWS_ENDPOINT_URL.
  s3Secret: ""
  # A secret whose "backup.key" entry holds the encryption key for backups.
  keySecret: ""
  # The retention period for point-in-time restore.
  keep: 7d

# The output of "shardctl restore plan", for use with "helm template --show-only templates/restore.yaml".
restorePlan: ""

# Integration with the Prometheus Operator.
monitoring:
  enabled: false
  interval: 15s
  # The labels that your Prometheus uses to select ServiceMonitors and rules.
  labels: {}
  # Alerting rules. Load them with --set-file monitoring.rules=deploy/monitoring/alerts.yml.
  # One copy covers all clusters that a Prometheus scrapes.
  rules: ""

# Resources for the backup agent and the jobs.
toolResources:
  requests: { cpu: 50m, memory: 128Mi }
  limits: { memory: 512Mi }

# The following settings apply to all pods.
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

# Overrides NAME, the prefix of resource names. NAME defaults to the release name if that contains "raftkv", and otherwise to
# RELEASE-raftkv. Node names derive from it, so never change it after installation.
fullnameOverride: ""
clusterDomain: cluster.local
