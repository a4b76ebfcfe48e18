# See docs/operating/kubernetes.md for how to install, scale, upgrade and restore.

# The image that you built with "make image" and pushed to your registry. The tag defaults to the chart's appVersion.
image:
  repository: ""
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes, at least 3. Scale with helm, which drains nodes before stopping them; kubectl scale does not drain.
replicas: 3

# The cluster's ID. Set it with --set-string once the cluster is running, so that a pod with an empty volume can neither bootstrap a
# second cluster nor join another one.
clusterId: ""

# Keep the data readable by the earlier release until you run "shardctl upgrade finalize", so that you can roll back an upgrade.
holdUpgrade: false

# Run the drain hook on every upgrade. Enable this if your tool renders the chart without cluster access ("helm template"), because it
# cannot detect a scale-down. Set it only after the first installation: every upgrade then requires a responsive cluster.
alwaysDrain: false

# Node options by name, such as "initial-shards: 16" or "log-format: json". See docs/reference/options.md.
options: {}
# Additional environment variables for the nodes, in the form of a container's "env".
extraEnv: []

# The family of the pods' primary addresses, IPv4 or IPv6. The nodes listen only on that family.
ipFamily: IPv4

# A node needs 1Gi to handle the largest allowed request. It sizes its caches from the memory limit and its threads from the CPU limit.
resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 1Gi }

# The volume of each node. An upgrade cannot change these values, but you can enlarge the claims: see docs/operating/kubernetes.md.
# Leave space for a second copy of the largest shard, which can reach 10 GiB.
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

# Whether each node needs a host of its own: "required" or "preferred". With "required", a pod stays pending until a host is free. A new
# installation defaults to "required". An existing one gets it at the first upgrade at which its nodes already run on separate hosts.
hosts: ""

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
  # The service account of the backup agent and the restore jobs, for IRSA or EKS Pod Identity instead of s3Secret. Either name an
  # existing account, or let the chart create one with these annotations. Its name then defaults to NAME-backup.
  # For IRSA, set the annotation eks.amazonaws.com/role-arn. For Pod Identity, associate the role with the account.
  serviceAccount: { create: false, name: "", annotations: {} }
  # A secret whose "ca.crt" entry holds the private CA of the S3 service.
  s3CaSecret: ""
  # Additional options for "shardctl backup run", each as --name or --name=value. The restore jobs get those that begin with --s3-.
  # To use the role of the EC2 instance, add --s3-instance-role.
  extraArgs: []
  # Additional environment variables for the backup agent and the restore jobs, in the form of a container's "env".
  extraEnv: []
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

# The following settings apply to all pods. On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# Overrides NAME, the prefix of resource names. NAME defaults to the release name if that contains "raftkv", and otherwise to
# RELEASE-raftkv. Node names derive from it, so never change it after installation.
fullnameOverride: ""
clusterDomain: cluster.local
