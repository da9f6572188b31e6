# See election-agent.yaml(5) for all settings. `systemctl reload election-agent` applies those that do not
# require a restart.

# Accept local clients only. Set up authentication before you change this to "::" (all interfaces).
bind: localhost
grpc:
  port: 50051
http:
  port: 8080
