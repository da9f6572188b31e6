# The dynamic configuration for traefik.yaml. Traefik reloads this file when it changes.
#
# To enable an option, run its command, and then adjust the paths and addresses in the new lines.
#   TLS, from the clients and to the agents:
#     sed -i -E '/# without tls\s*$/d; s/^( *)#tls /\1/' traefik-routes.yaml
#   Mutual TLS, on both sides. The agents see only the proxy's certificate, so identify clients by bearer tokens:
#     sed -i -E '/# without m?tls\s*$/d; s/^( *)#m?tls /\1/' traefik-routes.yaml
#   Health checks without TLS, which a busy agent can still pass. The agents need `admin: {port: 8081, tls: false}`:
#     sed -i -E '/# without admin\s*$/d; s/^( *)#admin /\1/' traefik-routes.yaml
#   The status page and the HTTP API under the path prefix /elections-ui/ too:
#     sed -i -E 's/^( *)#prefix /\1/' traefik-routes.yaml

# gRPC has its own route, because it requires HTTP/2. All other requests use HTTP/1.1. On one shared connection, they
# would wait for TCP's retransmissions after a network outage, and leaders would stop.
http:
  routers:
    election-http:
      entryPoints: [election]
      rule: PathPrefix(`/`)
      service: election-http
      #prefix middlewares: [election-slash, election-prefix]
      #tls tls: {}
    election-grpc:
      entryPoints: [election]
      rule: HeaderRegexp(`Content-Type`, `^application/grpc`) # The longer rule takes precedence.
      service: election-grpc
      #tls tls: {}

  #prefix middlewares:
    #prefix election-slash:
      #prefix redirectRegex: {regex: '^(https?://[^/]+/elections-ui)(\?.*)?$', replacement: '${1}/${2}'}
    #prefix election-prefix:
      #prefix stripPrefix: {prefixes: [/elections-ui]}

  services:
    election-http:
      loadBalancer:
        servers:
          - url: http://10.0.0.1:8080 # without tls
          - url: http://10.0.0.2:8080 # without tls
          - url: http://10.0.0.3:8080 # without tls
          #tls - url: https://10.0.0.1:8080
          #tls - url: https://10.0.0.2:8080
          #tls - url: https://10.0.0.3:8080
        #tls serversTransport: election-http
        # On Kubernetes, omit both checks. Traefik rejects them unless the Service has the type ExternalName.
        healthCheck: &check
          path: /readyz # Also detects an agent that is frozen or has lost its store.
          interval: 1s # A store outage fails every agent's check. The default would then prolong the outage by up to 30 s.
          timeout: 3s # A frozen agent must be removed well within a term.
          #admin scheme: http
          #admin port: 8081
    election-grpc:
      loadBalancer:
        servers:
          - url: h2c://10.0.0.1:8080 # without tls
          - url: h2c://10.0.0.2:8080 # without tls
          - url: h2c://10.0.0.3:8080 # without tls
          #tls - url: https://10.0.0.1:8080
          #tls - url: https://10.0.0.2:8080
          #tls - url: https://10.0.0.3:8080
        #tls serversTransport: election-grpc
        healthCheck: *check

  #tls serversTransports:
    #tls election-grpc: &transport
      #tls rootCAs: [/etc/traefik/election/agents-ca.crt]
      #mtls certificates:
        #mtls - certFile: /etc/traefik/election/client.crt
          #mtls keyFile: /etc/traefik/election/client.key
    #tls election-http:
      #tls <<: *transport
      #tls disableHTTP2: true

#tls tls:
  #tls stores:
    #tls default:
      #tls defaultCertificate: # Clients that connect to an IP address send no server name.
        #tls certFile: /etc/traefik/election/proxy.crt
        #tls keyFile: /etc/traefik/election/proxy.key
  #mtls options:
    #mtls default:
      #mtls clientAuth: # Otherwise any client could act with the proxy's certificate.
        #mtls clientAuthType: RequireAndVerifyClientCert
        #mtls caFiles: [/etc/traefik/election/clients-ca.crt]
