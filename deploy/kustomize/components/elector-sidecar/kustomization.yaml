# Adds the elector sidecar to every Deployment and StatefulSet with the label election-agent/elector=enabled.
# See docs/guides/kubernetes.md. Requires Kubernetes 1.29 and kustomize 5 (kubectl 1.27) or later.
#
# The Role belongs to the application's manifests, because it names the application's Lease. The component
# creates no objects, so applications in one namespace share nothing.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - variables.yaml
configurations:
  - references.yaml
patches:
  - target: {kind: Deployment|StatefulSet, labelSelector: election-agent/elector=enabled}
    path: sidecar.yaml
# A patch must name its container. A replacement can address all of them.
replacements:
  - source: {kind: ConfigMap, name: elector-variables, fieldPath: data.getURL}
    targets:
      - select: {kind: Deployment, labelSelector: election-agent/elector=enabled}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=ELECTOR_GET_URL].value"]
        options: {create: true}
      - select: {kind: StatefulSet, labelSelector: election-agent/elector=enabled}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=ELECTOR_GET_URL].value"]
        options: {create: true}
  - source: {kind: ConfigMap, name: elector-variables, fieldPath: data.sseURL}
    targets:
      - select: {kind: Deployment, labelSelector: election-agent/elector=enabled}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=ELECTOR_SSE_URL].value"]
        options: {create: true}
      - select: {kind: StatefulSet, labelSelector: election-agent/elector=enabled}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=ELECTOR_SSE_URL].value"]
        options: {create: true}
  - source: {kind: ConfigMap, name: elector-variables, fieldPath: data.leaderURL}
    targets:
      - select: {kind: Deployment, labelSelector: election-agent/elector=enabled}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=ELECTOR_LEADER_URL].value"]
        options: {create: true}
      - select: {kind: StatefulSet, labelSelector: election-agent/elector=enabled}
        fieldPaths: ["spec.template.spec.containers.*.env.[name=ELECTOR_LEADER_URL].value"]
        options: {create: true}
