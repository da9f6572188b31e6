# At least three agents, with autoscaling and monitoring. Requires the Prometheus operator and an adapter that
# serves election_agent_requests_in_flight as a pod metric (prometheus-adapter).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../base
  - servicemonitor.yaml
  - hpa.yaml
patches:
  - path: deployment.yaml
