image:
  # Required.
  repository: ""
  # A released chart defaults to its own version. A digest takes precedence over the tag.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Flags of "ichor agent", without the dashes. A list repeats the flag. repo and state are required.
flags:
  repo: ""
  state: ""
  log-format: json
  # Commit statuses: github, gitlab, gitea or forgejo. It needs forge-token-file below.
  # forge: github

# An existing Secret, mounted as files. The agent rereads changed keys without a restart.
secret:
  name: ichor
  # Flags that take a file, and the key of the Secret for each.
  files:
    age-identity: age.key
    # Protects the status page and metrics. To go without, set null here and flags.listen-public.
    token-file: web-token
    # See docs/monitoring.md#notifications.
    # forge-token-file: forge-token
    # oidc-client-secret-file: oidc-client-secret
    # notify-url-file: notify-urls
    # With several shards, each reads its own key: heartbeat-url-0, heartbeat-url-1 and so on.
    # heartbeat-url-file: heartbeat-url

env: []
envFrom: []

# Agents per shard. One is active and the others stand by.
replicas: 2
# Each shard gets its own workload. See docs/team.md#run-the-agent before changing this for an existing state.
shards: 1

# Run inside a managed cluster: a DaemonSet with the host's network and DNS. It ignores replicas,
# and runs on the control planes unless nodeSelector is set.
inCluster:
  enabled: false
  # The name of that cluster in the fleet repository.
  cluster: ""

# Serves the status page, metrics and probes. With inCluster, shard N listens on port + N.
port: 4246

resources:
  requests:
    cpu: 50m
    memory: 256Mi
  limits:
    # In Mi or Gi. GOMEMLIMIT is derived from it.
    memory: 256Mi

# Disk space for snapshots in transit: at least twice the largest snapshot, and four times to copy a survivor.
spool:
  size: 10Gi
  # Use an ephemeral volume of this class instead of an emptyDir.
  storageClassName: ""

# These need the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
  interval: 30s
  # The key of the Secret that Prometheus sends: one token, with no newline. It defaults to the key of token-file.
  tokenKey: ""
  # Used when secret.files has tls-cert.
  tlsConfig: {}
prometheusRule:
  enabled: false
  labels: {}

# A ConfigMap with the dashboard, labelled for Grafana's sidecar.
grafanaDashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# The agent needs no RBAC permissions. Annotations are for cloud workload identity.
serviceAccount:
  annotations: {}

podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# By default, the agents of a shard prefer different nodes.
affinity: {}
