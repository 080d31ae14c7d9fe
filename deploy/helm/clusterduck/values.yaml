# The app.kubernetes.io/name label.
nameOverride: ""
# The prefix of all object names. Default: the release name. A subchart appends its name or alias.
fullnameOverride: ""
# The cluster's name in duckctl, and the master name for Sentinel clients. Default: the release name.
clusterName: ""
clusterDomain: cluster.local
commonLabels: {}
commonAnnotations: {}

# The image of coordinators and agents.
image:
  # Default for all images: global.imageRegistry, if a parent chart sets it. Redis and its exporter otherwise use docker.io.
  registry: ""
  repository: clusterduck
  # Default: the chart's appVersion.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
# global.imagePullSecrets is added.
imagePullSecrets: []

# The password of Redis and of the Sentinel Service.
auth:
  # false: no password at all. Fixed at installation.
  enabled: true
  # false: the Sentinel Service needs no password, and is read-only.
  sentinel: true
  # Default: generated at installation. To change it later, use existingSecret.
  password: ""
  existingSecret: ""
  existingSecretPasswordKey: password
  # During a rotation: the key in existingSecret that lists all valid passwords, one per line, newest first.
  existingSecretPasswordListKey: ""
  # More Redis users, as lines of an ACL file. Each pod reads them once, when it is created.
  acl:
    existingSecret: ""
    existingSecretKey: users.acl

# TLS for Redis clients, replication and Sentinel clients.
tls:
  # Fixed at installation.
  enabled: false
  # Require a client certificate for Redis. The Sentinel Service never asks for one.
  authClients: false
  # Default: generated at installation, valid for 10 years. A renewed Secret is loaded without a restart.
  existingSecret: ""
  # The keys in existingSecret. These are also cert-manager's.
  certFilename: tls.crt
  certKeyFilename: tls.key
  certCAFilename: ca.crt

# The CA and the tokens. Default: generated at installation.
trust:
  # A Secret with the files of "duckctl secrets init".
  existingSecret: ""

# The cluster's failover_policy, such as { down_after: 10s, max_discard: 64MiB }.
# { wait_replicas: 1 } protects writes that clients confirm with "WAIT 1"; add wait_aof: true if they use WAITAOF.
# It also sets "appendfsync always", which restarts the servers one at a time. redis.config can override that.
failoverPolicy: {}

# A new release replicates from this existing primary until you cut over. See docs/how-to/kubernetes-move.md.
externalMaster:
  enabled: false
  host: ""
  port: 6379

redis:
  # The number of servers, including the primary.
  replicaCount: 3
  # For Valkey: { repository: valkey/valkey, tag: "9.1" }. Quote the tag, because YAML reads 8.0 as 8.
  image:
    registry: ""
    repository: redis
    tag: "8.8"
    digest: ""
    pullPolicy: IfNotPresent
  # Lines for redis.conf. A change restarts the servers one at a time.
  config: ""
  resources:
    requests: { cpu: 100m, memory: 128Mi }
  persistence:
    enabled: true
    # Default: global.storageClass or global.defaultStorageClass, then the cluster's default class.
    # "-" selects volumes without a class.
    storageClass: ""
    accessModes: [ReadWriteOnce]
    # Holds the AOF, a snapshot during a sync, and backups of diverged data.
    size: 8Gi
    annotations: {}
  # A stopping primary tries to switch over for a third of this time. Redis has the rest to save.
  terminationGracePeriodSeconds: 60
  podDisruptionBudget: { enabled: true }
  # "soft" prefers separate nodes, "hard" requires them, and "" sets no rule.
  podAntiAffinityPreset: soft
  affinity: {}
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  extraInitContainers: []

# The sidecar of each Redis server.
agent:
  # Merged into the agent's clusterduck.yaml.
  config: {}
  # A CPU limit can stall the agent, which delays fencing.
  resources:
    requests: { cpu: 50m, memory: 128Mi }
  extraEnv: []
  # Of redis.extraVolumes.
  extraVolumeMounts: []

coordinator:
  replicaCount: 3
  # Merged into the coordinators' clusterduck.yaml, for example { notifications: ... }.
  config: {}
  resources:
    requests: { cpu: 200m, memory: 192Mi }
  persistence:
    enabled: true
    storageClass: ""
    accessModes: [ReadWriteOnce]
    size: 2Gi
    annotations: {}
  terminationGracePeriodSeconds: 30
  podDisruptionBudget: { enabled: true }
  podAntiAffinityPreset: soft
  affinity: {}
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  extraInitContainers: []

# Each Service also takes nodePort, loadBalancerClass, loadBalancerSourceRanges, ipFamilies and ipFamilyPolicy.
service:
  primary: { type: ClusterIP, port: 6379, annotations: {} }
  replicas: { enabled: true, type: ClusterIP, port: 6379, annotations: {} }
  sentinel: { enabled: true, type: ClusterIP, port: 26379, annotations: {} }
  ui: { type: ClusterIP, port: 8484, annotations: {} }

metrics:
  # Adds the Redis exporter to each Redis pod, on port 9121.
  enabled: false
  image:
    registry: ""
    repository: oliver006/redis_exporter
    # Before v1.83.0, any pod could get the Redis password through the route /scrape.
    tag: v1.88.0
    digest: ""
    pullPolicy: IfNotPresent
  resources:
    requests: { cpu: 10m, memory: 32Mi }
  # The exporter's options, such as REDIS_EXPORTER_CHECK_KEYS.
  extraEnv: []
  # Scrapes the coordinators and the exporters. Needs the Prometheus Operator.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
    relabelings: []
    metricRelabelings: []
  # clusterduck's alerts for this release. Needs serviceMonitor.
  prometheusRule:
    enabled: false
    labels: {}

networkPolicy:
  enabled: false
  # false: only pods of this namespace with the label RELEASE-client: "true" reach Redis, Sentinel, the web UI and the metrics.
  allowExternal: true
  extraIngress: []
  # false: the pods reach only each other and DNS. Coordinators also reach ports 443, 6443 and 8443, for the API server.
  allowExternalEgress: true
  extraEgress: []

# More manifests. An object is applied as it is, and a string is a template.
extraDeploy: []

# The check before each upgrade and rollback, and "helm test". Each of their containers has agent.resources.
hooks:
  enabled: true
  podAnnotations: {}
  podLabels: {}

# The coordinators' account. Redis pods get no API token.
serviceAccount:
  create: true
  name: ""
  annotations: {}
rbac:
  create: true

# The agent must run as the same user as Redis to observe its process.
# On OpenShift, the IDs 999 are left out. global.compatibility.openshift.adaptSecurityContext can be auto, force or disabled.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
