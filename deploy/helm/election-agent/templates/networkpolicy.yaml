{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "election-agent.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "election-agent.labels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector: {}
{{- with .Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
{{- end }}
      ports:
        - port: {{ .Values.ports.grpc }}
        - port: {{ .Values.ports.http }}
    - from:
        - podSelector: {}
{{- with .Values.networkPolicy.monitoring }}
        {{- toYaml . | nindent 8 }}
{{- end }}
      ports:
        - port: {{ .Values.ports.admin }}
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        - port: 5353 # where OpenShift's DNS pods listen
          protocol: UDP
        - port: 5353
          protocol: TCP
    - ports:
        - port: 443
        - port: 6443
        - port: 8443 # the API server of minikube
        - port: 16443 # of MicroK8s
{{- with .Values.networkPolicy.storePorts }}
        {{- toYaml . | nindent 8 }}
{{- end }}
{{- end }}
