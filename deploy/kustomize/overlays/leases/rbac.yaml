# Permissions for the Kubernetes store. Agents never delete Leases. RBAC cannot restrict create, list and
# watch by name. To hide other Leases, use a dedicated namespace: set EA_KUBE_LEASE_NAMESPACE and create this
# Role there.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: election-agent-leases
  labels:
    app.kubernetes.io/name: election-agent
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create, get, list, update, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: election-agent-leases
  labels:
    app.kubernetes.io/name: election-agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: election-agent-leases
subjects:
  - kind: ServiceAccount
    name: election-agent
