{{- /*
Prints the replica count that a Deployment with autoscaling must specify, if any.

The count belongs to the autoscaler, so it is omitted where possible. But if an upgrade removes the field, Kubernetes
resets it to 1. The upgrade that enables autoscaling therefore repeats the running count, and so do later ones. The
annotation election-agent/keep-replicas marks such a Deployment.

With server-side apply, the field is safe to omit once the autoscaler has changed it, and so has become its manager.
It must then be omitted, because a rollback to an outdated count would fail with a conflict.

This template needs access to the cluster, so it prints nothing under `helm template`.
*/ -}}
{{- define "election-agent.keptReplicas" -}}
{{- $name := include "election-agent.fullname" . }}
{{- $live := lookup "apps/v1" "Deployment" .Release.Namespace $name }}
{{- if $live }}
  {{- $isSafeToOmit := not (dig "metadata" "annotations" "election-agent/keep-replicas" "" $live) }}
  {{- /* An autoscaler ignores a Deployment with no replicas, so no revision may record 0 for a rollback. */}}
  {{- $count := max $live.spec.replicas .Values.autoscaling.minReplicas }}
  {{- if not (lookup "autoscaling/v2" "HorizontalPodAutoscaler" .Release.Namespace $name) }}
    {{- $isSafeToOmit = false }}
  {{- end }}
  {{- range $manager := $live.metadata.managedFields }}
    {{- $fields := dig "fieldsV1" "f:spec" dict $manager }}
    {{- if and (eq $manager.operation "Apply") (hasKey $fields "f:selector") (not (hasKey $fields "f:replicas")) }}
      {{- $isSafeToOmit = true }}
    {{- end }}
  {{- end }}
  {{- if not $isSafeToOmit }}{{ $count }}{{ end }}
{{- end }}
{{- end }}
