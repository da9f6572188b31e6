# Two agents on three Redis servers. Tolerates the failure of one agent and one server.
#
#     docker compose -f deploy/compose.yaml up --build --wait
#     curl -X POST localhost:8080/election/backup -d '{"candidate":"alice","term":10000}'
#
# The agents listen on localhost:8080 and localhost:8081 without authentication (docs/operations/security.md).
# In production, run each server on its own host (docs/operations/high-availability.md).
name: elections

x-agent: &agent
  # Without `image`, each agent gets its own tag. Two concurrent builds of one tag can fail.
  build: {context: .., dockerfile: deploy/Dockerfile, target: election-agent} # includes the health check
  restart: unless-stopped
  stop_grace_period: 30s # more than EA_SHUTDOWN_TIMEOUT
  read_only: true
  cap_drop: [ALL]
  # Replaces the image's volume for the embedded store, which every `down` would leave behind.
  volumes: [{type: tmpfs, target: /var/lib/election-agent}]
  environment:
    EA_REDIS_URLS: redis://redis-1:6379,redis://redis-2:6379,redis://redis-3:6379
    EA_BIND: "::"
    EA_GRPC_PORT: "50051"
    EA_HTTP_PORT: "8080"

x-redis: &redis
  image: redis:7
  restart: unless-stopped
  # Protected mode would reject the agents. Only the official image disables it by default.
  command: [redis-server, --appendonly, "yes", --appendfsync, always, --maxmemory-policy, noeviction, --protected-mode, "no"]
  healthcheck: {test: [CMD, redis-cli, ping], interval: 5s, timeout: 3s, retries: 3}

services:
  agent-1:
    <<: *agent
    ports: ["127.0.0.1:50051:50051", "127.0.0.1:8080:8080"]
  agent-2:
    <<: *agent
    ports: ["127.0.0.1:50052:50051", "127.0.0.1:8081:8080"]
  redis-1:
    <<: *redis
    volumes: ["redis-1:/data"]
  redis-2:
    <<: *redis
    volumes: ["redis-2:/data"]
  redis-3:
    <<: *redis
    volumes: ["redis-3:/data"]

volumes: {redis-1: {}, redis-2: {}, redis-3: {}}
