# Deprecated, because its token never expires. Use ../elector-sidecar: see README.md.
# Adds the elector sidecar to every Deployment with the label election-agent/elector=enabled.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
  - variables.yaml
configurations:
  - references.yaml
patches:
  - target: {kind: Deployment, labelSelector: election-agent/elector=enabled}
    path: sidecar.yaml
  - target: {kind: Deployment, labelSelector: election-agent/elector=enabled}
    patch: |-
      - op: copy
        from: /metadata/name
        path: /spec/template/metadata/annotations/election-agent~1election
# A patch must name its container. A replacement can address all of them.
replacements:
  - source: {kind: ConfigMap, name: elector-variables, fieldPath: data.getURL}
    targets:
      - select: {kind: Deployment, labelSelector: election-agent/elector=enabled}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=ELECTOR_GET_URL].value"]
        options: {create: true}
  - source: {kind: ConfigMap, name: elector-variables, fieldPath: data.sseURL}
    targets:
      - select: {kind: Deployment, labelSelector: election-agent/elector=enabled}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=ELECTOR_SSE_URL].value"]
        options: {create: true}
  - source: {kind: ConfigMap, name: elector-variables, fieldPath: data.leaderURL}
    targets:
      - select: {kind: Deployment, labelSelector: election-agent/elector=enabled}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=ELECTOR_LEADER_URL].value"]
        options: {create: true}
