apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "election-agent.metadata" . | nindent 2 }}
rules:
{{- if .Values.kube.enabled }}
  - apiGroups: [""]
    resources: [pods]
    verbs: {{ if .Values.kube.cache }}[get, list, watch]{{ else }}[get, list]{{ end }}
  - apiGroups: [apps]
    resources: [deployments, replicasets]
    verbs: {{ if .Values.kube.cache }}[get, list, watch]{{ else }}[get]{{ end }}
{{- end }}
{{- if eq .Values.driver "kubernetes" }}
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create, get, list, update, watch]
{{- else }}
{{- if not .Values.kube.enabled }}
 []
{{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "election-agent.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "election-agent.fullname" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "election-agent.serviceAccountName" . }}
