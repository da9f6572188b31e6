# Input of the replacements in kustomization.yaml. It is not part of the output.
apiVersion: v1
kind: ConfigMap
metadata:
  name: elector-variables
  annotations:
    config.kubernetes.io/local-config: "true"
data:
  getURL: http://127.0.0.1:6060/
  sseURL: http://127.0.0.1:6060/sse
  leaderURL: http://127.0.0.1:6060/leader
