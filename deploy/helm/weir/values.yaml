# One release runs one region. The chart creates no Secrets, Redis or PostgreSQL.

# Name of this region, the same for all nodes that share a Redis. Required.
region: ""

image:
  repository: weir
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Secret whose key `secret` holds the cluster secret, the same in all regions.
clusterSecretName: weir-cluster

# required: callers of a node need a token or a client certificate. none: anyone may call.
auth: required

tls:
  enabled: true
  # Secret with tls.crt, tls.key and ca.crt. The certificate needs the server and client usages.
  secretName: weir-tls
  # Pods reach each other by IP address and verify this name, which every region's certificate must contain.
  serverName: weir.internal
  # none or optional. `required` would reject the kubelet's probes.
  clientAuth: optional

# Gossip addresses (host:port) in other regions. This release's pods find each other through DNS.
join: []
# URLs of coordinators in other regions. Nodes try this release's coordinators first.
remoteCoordinators: []
# Use host addresses when pod addresses are not routed between regions.
hostNetwork: false

redis:
  # host:port or redis[s]://host:port/db of a server, of some cluster nodes, or of the Sentinels. Required.
  addresses: []
  username: ""
  passwordSecretName: "" # Secret with the key `password`
  # How long a check waits for Redis before its policy's onStoreFailure decides.
  deadline: 5ms
  sentinel:
    master: ""
    username: ""
    passwordSecretName: "" # Secret with the key `password`
  tls:
    enabled: false # also implied by each value below
    caSecretName: "" # Secret with ca.crt, for a private CA
    clientSecretName: "" # Secret with tls.crt and tls.key
    serverName: ""

postgres:
  # Secret whose key `url` holds the database URL. Only coordinators and the migration use it.
  secretName: weir-postgres
  # Secret with certificates that the URL refers to, mounted at /etc/weir/postgres-tls.
  tlsSecretName: ""
  # Run `weir migrate` before each install and upgrade of a release with coordinators.
  migrate: true

# The job that runs `weir migrate` has the coordinators' pod settings.
migration:
  podAnnotations: {} # added to coordinator.podAnnotations, and preferred to them

# The text of a policy file: --set-file policies=policies.yaml. A list of policies works too, if its patterns and names are strings.
# The migration job creates or updates them at each install and upgrade, and deletes none.
policies: []

node:
  replicas: 3
  ports: { http: 8081, grpc: 9081, gossip: 7947 }
  service: { type: ClusterIP, annotations: {} }
  # Gateways use HTTP/2 only for grpc. Set https if callers start TLS themselves behind a mesh sidecar.
  grpcAppProtocol: grpc
  # Gives each node a volume for its snapshot, and for quota usage that it cannot report when it stops.
  # The nodes then run as a StatefulSet. Changing `enabled` replaces all of them at once, so drain the region first.
  persistence:
    enabled: false
    size: 1Gi
    storageClassName: "" # defaults to the cluster's
  # Set no CPU limit: throttling pauses a node for longer than the Redis deadline.
  # With many quotas, request 1Gi: usage waits in memory while PostgreSQL falls behind.
  resources:
    requests: { cpu: "1", memory: 256Mi }
  extraArgs: []
  extraEnv: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}

coordinator:
  enabled: true
  replicas: 2
  ports: { http: 8080, gossip: 7946 }
  service: { type: ClusterIP, annotations: {} }
  resources:
    requests: { cpu: 100m, memory: 128Mi }
  extraArgs: []
  extraEnv: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Restricts ingress. Each list holds NetworkPolicy peers; an empty list admits nobody.
networkPolicy:
  enabled: true
  # Gateways and services that call the nodes. The default is every pod of this namespace.
  callers: [{ podSelector: {} }]
  # Clients of the coordinators, such as a deployment pipeline or an app that signs up customers. kubectl port-forward needs no entry.
  admins: []
  # Weir's pods in other regions, usually as ipBlock.
  regions: []
  # Prometheus.
  scrapers: []

# Objects for the Prometheus Operator.
monitoring:
  serviceMonitor: false
  rules: false
  labels: {} # labels that your Prometheus selects
