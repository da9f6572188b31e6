# Traefik 3 for Election Agent, with HTTP and gRPC on port 8080.
# Replace the addresses in traefik-routes.yaml, which also describes TLS, and install both files in /etc/traefik.
# Agents that require neither tokens nor client certificates need `bind: "::"`.

global:
  checkNewVersion: false # Traefik would contact the internet.

entryPoints:
  election:
    address: ":8080"
    http2:
      maxConcurrentStreams: 1000 # As at an agent. A lower limit queues renewals behind a client's streams.
    transport:
      respondingTimeouts:
        readTimeout: 0 # The default ends a gRPC Hold after 60 s.
      lifeCycle:
        graceTimeOut: 1s # Open streams would delay a restart by 10 s, in which Traefik rejects connections.

providers:
  file:
    filename: /etc/traefik/traefik-routes.yaml

log:
  level: WARN # Reports failed health checks.
