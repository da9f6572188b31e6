# The base with TLS and bearer tokens (docs/operations/security.md). Requires two more Secrets:
#
#     kubectl create secret tls election-agent-tls --cert=tls.crt --key=tls.key
#     kubectl create secret generic election-agent-auth --from-file=tokens
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../base
patches:
  - path: deployment.yaml
  - path: service.yaml
