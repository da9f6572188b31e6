{{- /*
Variables that make the agent reject requests before it reaches the container's memory limit.

An idle agent needs less than 16 MiB. With the longest names and metadata, a stream on its own gRPC connection needs
less than 24 KiB, or 60 KiB with TLS, and a lease less than 4 KiB.
With the embedded store, streams get half of the memory. Leases, checkpoints and history get a sixth each.
*/ -}}
{{- define "election-agent.limits" -}}
{{- $resources := .Values.resources | default dict }}
{{- $memory := include "election-agent.text" (dig "memory" "" ($resources.limits | default dict)) }}
{{- $number := regexFind "^[0-9.]+([eE][0-9]+)?" $memory }}
{{- $units := dict "" 1 "k" 1000 "M" 1000000 "G" 1000000000 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 }}
{{- with int (mulf (float64 $number) (dig (trimPrefix $number $memory) 0 $units)) }}
  {{- $availableKiB := max 4096 (sub (div . 1024) 16384) }}
  {{- $hasTLS := or $.Values.tls.secretName (hasKey ($.Values.env | default dict) "EA_TLS_CERT") }}
  {{- $streams := div $availableKiB (ternary 24 60 (not $hasTLS)) }}
  {{- if eq $.Values.driver "embedded" }}
    {{- $streams = div $streams 2 }}
- name: EA_LIMIT_ELECTIONS
  value: {{ div (div $availableKiB 6) 4 | quote }}
- name: EA_EMBEDDED_CHECKPOINT_MEMORY
  value: {{ div $availableKiB 6144 | max 1 | min 256 | quote }}
  {{- end }}
- name: EA_LIMIT_ALL_STREAMS
  value: {{ quote $streams }}
{{- end }}
{{- end }}
