{{/* tarn.defaults.add takes the root, an entry of `defaults` in rules.yaml, and the rules of parameters. It changes no value that is set. */}}
{{- define "tarn.defaults.add" -}}
{{- $values := (first .).Values }}
{{- $defaults := index . 1 }}
{{- $_ := set $values "nodeConfig" (mergeOverwrite (get $defaults "nodeConfig" | default dict) $values.nodeConfig) }}
{{- range $values.storageClasses }}
  {{- if has .name (get $defaults "classes" | default list) }}{{ include "tarn.classes.addParameters" (list . $defaults.parameters "" (last $)) }}{{ end }}
{{- end }}
{{- range list "closesParents" "separatesSidecars" }}{{ $_ := set $values . (get $defaults . | default false) }}{{ end }}
{{- $omitsUnused := get $defaults "omitsUnused" }}
{{- if eq (toString $values.router.replicas) "" }}
  {{- $hasOneNode := eq (len $values.router.nodeNames) 1 }}
  {{- $_ := set $values.router "replicas" (ternary 1 2 (all $omitsUnused $hasOneNode)) }}
{{- end }}
{{- $_ := set $values "wantsSnapshots" (ne (toString $values.snapshots) "false") }}
{{- if eq (toString $values.snapshots) "" }}
  {{- $hasCRDs := (first .).Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1" }}
  {{- $_ := set $values "snapshots" (or $hasCRDs (not $omitsUnused)) }}
{{- end }}
{{- include "tarn.defaults.fillRequests" (list $values $defaults.requests) }}
{{- end }}

{{/* tarn.defaults.fillRequests takes .Values and the requests by component. A request that the user has removed with null stays absent. */}}
{{- define "tarn.defaults.fillRequests" -}}
{{- range $component, $containers := last . }}
  {{- range $key, $amounts := $containers }}
    {{- $requests := get (get (get (first $) $component) $key | default dict) "requests" | default dict }}
    {{- range $resource, $amount := $amounts }}
      {{- if and (hasKey $requests $resource) (eq (get $requests $resource | toString) "") }}{{ $_ := set $requests $resource $amount }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
