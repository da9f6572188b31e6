# Permissions for GetPods. Bind this Role in every namespace that clients query. With EA_KUBE_CACHE=true, all
# three resources need get, list and watch.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: election-agent
  labels:
    app.kubernetes.io/name: election-agent
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  - apiGroups: [apps]
    resources: [deployments, replicasets]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: election-agent
  labels:
    app.kubernetes.io/name: election-agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: election-agent
subjects:
  - kind: ServiceAccount
    name: election-agent
