{{/* tarn.completeValues restores the defaults that Helm removes if a values file has their key without a value. */}}
{{- define "tarn.completeValues" -}}
{{- $_ := merge .Values.ports (dict "controllerMetrics" 19804 "nodeMetrics" 19805 "keyService" 19806 "directory" 9806 "router" 9802 "routerMetrics" 19802 "routerProbe" 19803) }}
{{- range $key, $value := dict "hosts" list "pools" list "controllerConfig" dict "nodeConfig" dict "warnings" list }}
  {{- if not (hasKey $.Values $key) }}{{ $_ := set $.Values $key $value }}{{ end }}
{{- end }}
{{- $_ := set .Values.controller "nodeNames" (get .Values.controller "nodeName" | list | compact) }}
{{- $_ := set .Values "sidecarArgs" (get .Values "sidecarArgs" | default dict) }}
{{- $_ := set .Values "metrics" (merge (get .Values "metrics" | default dict) (dict "enabled" false)) }}
{{- end }}

{{/* tarn.podMetadata takes the root, a component's name and its configuration. Tarn's own entries win, because selectors need them. */}}
{{- define "tarn.podMetadata" -}}
{{- $values := get (first .).Values (index . 1) }}
{{- $labels := set (include "tarn.selector" (first .) | fromYaml) "app.kubernetes.io/component" (index . 1) }}
{{- $annotations := dict "kubectl.kubernetes.io/default-container" "tarn" "checksum/config" (last . | sha256sum) -}}
labels: {{- include "tarn.overlaidLabels" (list (first .) (get $values "podLabels") $labels) | nindent 2 }}
annotations: {{- merge $annotations (get $values "podAnnotations" | default dict) | toYaml | nindent 2 }}
{{- end }}

{{/* tarn.mergedLabels takes the root and a value that can have the key `labels`. */}}
{{- define "tarn.mergedLabels" -}}
{{ include "tarn.overlaidLabels" (list (first .) (get (last .) "labels") (include "tarn.ownLabels" (first .) | fromYaml)) }}
{{- end }}

{{/* tarn.overlaidLabels takes the root and maps of labels. Each map overrides commonLabels and the maps before it. */}}
{{- define "tarn.overlaidLabels" -}}
{{- $labels := dict }}
{{- range prepend (rest .) (get (first .).Values "commonLabels") }}
  {{- range $name, $value := . | default dict }}{{ $_ := set $labels $name $value }}{{ end }}
{{- end }}
{{- toYaml $labels }}
{{- end }}

{{/* tarn.extraEnv takes .Values and a component's name. The component's variables replace common variables of the same name. */}}
{{- define "tarn.extraEnv" -}}
{{- $list := list }}
{{- range $new := concat (get (first .) "extraEnv" | default list) (get (get (first .) (last .)) "extraEnv" | default list) }}
  {{- range $list }}{{ if eq .name $new.name }}{{ $list = without $list . }}{{ end }}{{ end }}
  {{- $list = append $list $new }}
{{- end }}
{{- with $list }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* tarn.classMetadata takes the root, a class and the annotation that marks a default class. */}}
{{- define "tarn.classMetadata" -}}
{{- $class := index . 1 }}
{{- $annotations := get $class "annotations" | default dict }}
{{- if get $class "default" }}{{ $annotations = merge (dict (last .) "true") $annotations }}{{ end -}}
name: {{ $class.name | quote }}
labels: {{- include "tarn.mergedLabels" (initial .) | nindent 2 }}
{{- with $annotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* tarn.imageFields prints the image of a container that runs Tarn. Anyone could publish a privileged image under the default name. */}}
{{- define "tarn.imageFields" -}}
{{- $image := include "tarn.image" . -}}
image: {{ quote $image }}
{{- with get .Values.image "pullPolicy" | default (ternary "Never" "" (hasPrefix "ghcr.io/tarn-csi/tarn:" $image)) }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}

{{/* tarn.keyServiceVolume takes .Values. The API server does not accept the token's audience. */}}
{{- define "tarn.keyServiceVolume" -}}
- name: key-service
  projected:
    defaultMode: 0400
    sources:
    - serviceAccountToken: {audience: tarn-key-service, expirationSeconds: 3600, path: token}
    - configMap: {name: tarn-key-service{{ .nameSuffix }}, optional: true}
{{- end }}
