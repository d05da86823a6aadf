{{/* tarn.fillEmpty takes the root and the rules. It chooses the values that are empty in values.yaml because they depend on others. */}}
{{- define "tarn.fillEmpty" -}}
{{- $values := (first .).Values }}
{{- if eq (toString $values.router.replicas) "" }}
  {{- $_ := set $values.router "replicas" (ternary 1 2 (eq (len $values.router.nodeNames) 1)) }}
{{- end }}
{{- $_ := set $values "wantsSnapshots" (ne (toString $values.snapshots) "false") }}
{{- if eq (toString $values.snapshots) "" }}
  {{- $apis := (first .).Capabilities.APIVersions }}
  {{- /* Only a real cluster lists kinds. `helm template` cannot tell whether the CRDs exist, and the sidecar is harmless without them. */}}
  {{- $_ := set $values "snapshots" (or ($apis.Has "snapshot.storage.k8s.io/v1") (not ($apis.Has "apps/v1/Deployment"))) }}
{{- end }}
{{- include "tarn.fillRequests" (list $values (last .).requests) }}
{{- end }}

{{/* tarn.fillRequests takes .Values and the requests by component. A request that the user has removed with null stays absent. */}}
{{- define "tarn.fillRequests" -}}
{{- range $component, $containers := last . }}
  {{- range $key, $amounts := $containers }}
    {{- $requests := get (get (get (first $) $component) $key | default dict) "requests" | default dict }}
    {{- range $resource, $amount := $amounts }}
      {{- if and (hasKey $requests $resource) (eq (get $requests $resource | toString) "") }}{{ $_ := set $requests $resource $amount }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
