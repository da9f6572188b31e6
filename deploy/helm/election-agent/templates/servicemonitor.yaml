{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "election-agent.metadata" . | nindent 2 }}
{{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
{{- end }}
spec:
  selector:
    matchLabels:
      {{- include "election-agent.labels" . | nindent 6 }}
  endpoints:
    - port: admin
      path: /metrics
      interval: 15s
{{- if .Values.auth.secretName }}
      authorization:
        credentials:
          name: {{ .Values.auth.secretName }}
          key: prometheus
{{- end }}
{{- end }}
