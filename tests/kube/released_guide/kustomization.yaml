# From the Kubernetes guide of build 4. Manifests like this must keep working.
resources:
  - my-app.yaml
components:
  - ../deploy/kustomize/components/elector
images:
  - {name: elector, newName: registry.example/elector}
