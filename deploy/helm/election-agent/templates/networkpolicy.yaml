{{- if .Values.networkPolicy.enable }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels:
    app.kubernetes.io/name: election-agent
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: election-agent
      app.kubernetes.io/instance: {{ .Release.Name }}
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
{{- with .Values.networkPolicy.storePorts }}
        {{- toYaml . | nindent 8 }}
{{- end }}
{{- end }}
