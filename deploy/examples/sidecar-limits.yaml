# A kustomize patch that gives the elector sidecar a CPU limit, and requests that equal its limits. A quota on
# limits.cpu then accepts the pod, and a Guaranteed pod stays Guaranteed. Copy this file beside your
# kustomization.yaml, replace `my-app`, and add it there:
#
#     patches:
#       - path: sidecar-limits.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: my-app
spec:
  template:
    spec:
      initContainers:
        - name: elector
          resources:
            requests: {cpu: 50m, memory: 32Mi}
            limits: {cpu: 50m, memory: 32Mi}
