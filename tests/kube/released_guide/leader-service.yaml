# From the Kubernetes guide of build 4. Manifests like this must keep working.
apiVersion: v1
kind: Service
metadata:
  name: my-app-leader
spec:
  ports: [{port: 80, targetPort: 8080}] # no selector: the leader writes it
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: my-app-leader
rules:
  - apiGroups: [""]
    resources: [services]
    resourceNames: [my-app-leader]
    verbs: [list, watch, patch]
  - {apiGroups: [""], resources: [pods], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: my-app-leader
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: my-app-leader}
subjects: [{kind: ServiceAccount, name: elector}]
