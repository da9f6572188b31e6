# From the Kubernetes guide of 4a1def79. Manifests like this must keep working.
resources:
  - my-app.yaml
components:
  - ../deploy/kustomize/components/elector
images:
  - {name: elector, newName: registry.example/elector}
