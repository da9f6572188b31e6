# The sidecar has its own service account, whose token is mounted only into its container. The pod keeps its
# service account, and the application gains no permissions.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: elector
---
apiVersion: v1
kind: Secret
metadata:
  name: elector-token
  annotations:
    kubernetes.io/service-account.name: elector
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: elector
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    # OpenShift requires delete to change a Lease's owner. The names of the elections are not known here.
    verbs: [get, list, watch, create, update, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: elector
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: elector
subjects:
  - kind: ServiceAccount
    name: elector
