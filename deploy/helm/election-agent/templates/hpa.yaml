{{- if and .Values.autoscaling.enabled (ne .Values.driver "embedded") }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "election-agent.metadata" . | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: {{ include "election-agent.fullname" . }}
  minReplicas: {{ .Values.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
{{- $targets := dict "cpu" .Values.autoscaling.targetCPUUtilizationPercentage "memory" .Values.autoscaling.targetMemoryUtilizationPercentage }}
{{- range $resource, $percent := $targets }}
{{- if $percent }}
    - type: Resource
      resource:
        name: {{ $resource }}
        target:
          type: Utilization
          averageUtilization: {{ $percent }}
{{- end }}
{{- end }}
{{- if not (or $targets.cpu $targets.memory) }}
    - type: Pods
      pods:
        metric:
          name: election_agent_requests_in_flight
        target:
          type: AverageValue
          averageValue: {{ .Values.autoscaling.requestsInFlight | quote }}
{{- end }}
{{- end }}
