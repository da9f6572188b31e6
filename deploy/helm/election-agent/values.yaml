image:
  repository: election-agent
  tag: 0.1.0
  pullPolicy: IfNotPresent

replicas: 3

# Type of store: redis, postgres, kubernetes (Leases in this namespace) or embedded.
# embedded always runs one replica, and loses all leases when its pod restarts.
driver: redis

# Secret with the store URL (EA_STORE) for redis or postgres. The URL must match `driver`:
#   kubectl create secret generic elections-store --from-literal=url=postgres://user:password@db/app
store:
  secretName: ""
  key: url

# Used if store.secretName is empty: Secret with comma-separated Redis URLs in the key redis-urls.
redis:
  secretName: election-agent

# Additional environment variables (docs/reference/configuration.md), such as EA_LOG_LEVEL: debug.
# EA_NAME defaults to the release name. Agents with the same name and store enter standby together,
# so give each site its own name.
env: {}

kube:
  # Enable the GetPods API.
  enable: true
  # Serve GetPods from a watch cache instead of calling the API server each time.
  cache: false

# TLS for the gRPC and HTTP ports. The admin port (probes and metrics) stays plaintext.
tls:
  # Secret with tls.crt and tls.key, as created by cert-manager.
  secretName: ""
  # Secret with ca.crt. If set, clients need a certificate signed by this CA (mutual TLS).
  clientCASecretName: ""

# Authentication (docs/operations/security.md): Secret with the tokens file in the key `tokens`.
# The ServiceMonitor reads an observer's bearer token from the key `prometheus`.
auth:
  secretName: ""

# Additional volumes, for example with the CA certificate of the store.
extraVolumes: []
extraVolumeMounts: []

ports:
  grpc: 443
  http: 80
  admin: 9090

resources:
  requests:
    cpu: 100m
    memory: 32Mi
  limits:
    memory: 256Mi

nodeSelector: {}
tolerations: []

podDisruptionBudget:
  enable: true
networkPolicy:
  enable: true
  # Pods in this namespace can reach all ports. These NetworkPolicy peers can also reach gRPC and HTTP.
  clients: []
  # These peers can also reach the admin port.
  monitoring:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
  # Allowed egress, in addition to DNS and the Kubernetes API server.
  storePorts:
    - port: 6379 # Redis
    - port: 6380 # Redis with TLS
    - port: 26379 # Sentinel
    - port: 5432 # PostgreSQL
    - port: 6432 # PgBouncer
# Requires the Prometheus operator.
serviceMonitor:
  enable: false
# Requires an adapter that serves election_agent_requests_in_flight as a pod metric.
autoscaling:
  enable: false
  minReplicas: 3
  maxReplicas: 9
  requestsInFlight: 200
