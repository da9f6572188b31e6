# Three agents that store elections in Leases in their namespace. Requires no Redis and no Secret.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../base
  - rbac.yaml
patches:
  - path: deployment.yaml
