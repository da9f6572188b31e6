{{- /*
Agents on two stores elect two leaders, and a rolling update runs old and new agents side by side.
These templates compare the store of the running Deployment with the one that an upgrade would use.
They need access to the cluster, so they do nothing under `helm template`.
*/ -}}

{{- /* Hashes a URL or a `keyword=value` connection string, without credentials and TLS options. */ -}}
{{- define "election-agent.addressHash" -}}
{{- $keyword := `(^|\s)[a-z_]*(user|password|ssl|timeout)[a-z_]*\s*=\s*('(\\.|[^'\\])*'|(\\.|\S)*)` }}
{{- $url := regexReplaceAll "//[^/]*@" (regexReplaceAll $keyword . "") "//" }}
{{- $url = regexReplaceAll "valkey(s?)://" $url "redis${1}://" }}
{{- $url = regexReplaceAll "\\s|[?&][a-z_]*(user|password|ssl|timeout)[a-z_]*=[^&,]*" $url "" }}
{{- $url | replace "&" "?" | sha256sum | trunc 16 }}
{{- end }}

{{- /*
Describes the store that the variables .env select in .namespace:
  settings  the variables that select it, with their defaults
  secret    the Secret and key that hold its URL
  address   a hash of that URL, if the Secret exists
  alias     a hash of EA_STORE_URL, which can be set only through `env`
*/ -}}
{{- define "election-agent.store" -}}
{{- $settings := dict "EA_DRIVER" "redis" "EA_KEY_PREFIX" "ela" "EA_REDIS_MODE" "single" "EA_REDIS_KEY_LAYOUT" "auto" "EA_KUBE_LEASE_NAMESPACE" .namespace }}
{{- $store := dict "settings" $settings "secret" "" "address" "" "alias" "" }}
{{- $namespace := .namespace }}
{{- range $variable := .env }}
  {{- $name := ternary "EA_KEY_PREFIX" $variable.name (eq $variable.name "EA_REDIS_PREFIX") }}
  {{- $source := dig "valueFrom" "secretKeyRef" dict $variable }}
  {{- if and (hasKey $settings $name) $variable.value }}
    {{- $_ := set $settings $name $variable.value }}
  {{- else if and (eq $name "EA_STORE_URL") $variable.value }}
    {{- $_ := set $store "alias" (include "election-agent.addressHash" $variable.value) }}
  {{- else if has $name (list "EA_STORE" "EA_REDIS_URLS") }}
    {{- $url := $variable.value | default "" }}
    {{- if $source }}
      {{- $_ := set $store "secret" (printf "%s/%s" $source.name $source.key) }}
      {{- $url = dig "data" $source.key "" (lookup "v1" "Secret" $namespace $source.name) | b64dec }}
    {{- end }}
    {{- if $url }}
      {{- $_ := set $store "address" (include "election-agent.addressHash" $url) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toYaml $store }}
{{- end }}

{{- /* Fails if the store .new differs from that of the running Deployment .live. */ -}}
{{- define "election-agent.refuseStoreChange" -}}
{{- $env := list }}
{{- range $container := .live.spec.template.spec.containers }}
  {{- if eq $container.name "election-agent" }}{{ $env = $container.env }}{{ end }}
{{- end }}
{{- $old := include "election-agent.store" (dict "env" $env "namespace" .live.metadata.namespace) | fromYaml }}
{{- /* The Secret may have been edited since the last upgrade. */ -}}
{{- $address := dig "metadata" "annotations" "election-agent/store-address" $old.address .live }}
{{- $changes := list }}
{{- range $name, $value := .new.settings }}
  {{- if ne $value (get $old.settings $name) }}
    {{- $shown := ternary "driver" (print "env." $name) (eq $name "EA_DRIVER") }}
    {{- $changes = append $changes (printf "%s from %q to %q" $shown (get $old.settings $name) $value) }}
  {{- end }}
{{- end }}
{{- if ne $old.alias .new.alias }}
  {{- $changes = append $changes "env.EA_STORE_URL" }}
{{- end }}
{{- if and $address .new.address }}
  {{- if ne $address .new.address }}
    {{- $changes = append $changes (printf "the URL in Secret %q" .new.secret) }}
  {{- end }}
{{- else if and (ne $old.secret .new.secret) (not $changes) }}
  {{- $changes = append $changes (printf "the Secret from %q to %q" $old.secret .new.secret) }}
{{- end }}
{{- if and $env $changes }}
  {{- fail (printf `upgrade refused: it would change the store (%s).
Old and new agents would elect separate leaders during the rollout.
  To keep the store, repeat the values of the installation, or add --reset-then-reuse-values.
  To change the store, stop the agents, wait for the longest term in use, and upgrade again:
      kubectl -n %s delete deployment %s --cascade=foreground
  To upgrade anyway, for example if the same store has a new address, add --set allowStoreChange=true.`
    (join ", " $changes) .live.metadata.namespace .live.metadata.name) }}
{{- end }}
{{- end }}

{{- /* The kustomize manifests select pods by name alone, so their Services would also lead to this release's store. */ -}}
{{- define "election-agent.refuseSharedName" -}}
{{- $labels := include "election-agent.labels" . | fromYaml }}
{{- $selector := dig "spec" "selector" dict (lookup "v1" "Service" .Release.Namespace "election-agent-headless") }}
{{- if deepEqual $selector (pick $labels "app.kubernetes.io/name") }}
  {{- fail `installation refused: the Service election-agent-headless would also select the pods of this release.
Its clients could reach two stores, which elect separate leaders. Use another namespace, or set nameOverride.
  To replace those agents, delete their Deployment, both Services, PodDisruptionBudget and NetworkPolicy, and wait for the longest term.` }}
{{- end }}
{{- end }}

{{- /* Checks an upgrade, and prints the Deployment's annotations for the next check. */ -}}
{{- define "election-agent.checkStore" -}}
{{- $release := .Release }}
{{- $env := include "election-agent.env" . | fromYamlArray }}
{{- $new := include "election-agent.store" (dict "env" $env "namespace" $release.Namespace) | fromYaml }}
{{- if and $release.IsInstall (ne (include "election-agent.fullname" .) "election-agent") }}
  {{- include "election-agent.refuseSharedName" . }}
{{- end }}
{{- if and $release.IsUpgrade (not .Values.allowStoreChange) }}
  {{- with lookup "apps/v1" "Deployment" $release.Namespace (include "election-agent.fullname" .) }}
    {{- include "election-agent.refuseStoreChange" (dict "live" . "new" $new) }}
  {{- else }}
    {{- /* The upgrade may also change fullnameOverride. */ -}}
    {{- range $live := (lookup "apps/v1" "Deployment" $release.Namespace "").items }}
      {{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $live) $release.Name }}
        {{- include "election-agent.refuseStoreChange" (dict "live" $live "new" $new) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- with $new.address }}election-agent/store-address: {{ quote . }}{{ end }}
{{- end }}
