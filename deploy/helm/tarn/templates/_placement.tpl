{{/* tarn.storageHostSelector renders the controller's nodeSelector. It refuses a selector that any node could satisfy. */}}
{{- define "tarn.storageHostSelector" -}}
{{- $label := "node-restriction.kubernetes.io/tarn-storage-host" }}
{{- $legacy := "tarn-csi.github.io/storage-host" }}
{{- $selector := deepCopy (get .Values.controller "nodeSelector" | default dict) }}
{{- if get .Values.controller "nodeName" }}
  {{- $selector = omit $selector $label $legacy }}
{{- else if get .Values.controller "legacyStorageHostLabel" }}
  {{- $selector = merge (omit $selector $label) (dict $legacy "true") }}
{{- else if not (include "tarn.isProtected" $selector) }}
  {{- fail (printf "controller.nodeSelector has only labels that any node can set on itself to obtain the master key: add %s, or set controller.nodeName. An upgrade can keep the old label with controller.legacyStorageHostLabel=true" $label) }}
{{- end }}
{{- toYaml $selector }}
{{- end }}

{{/* tarn.isProtected takes a nodeSelector. It prints text if a kubelet cannot set one of the labels on its own node. */}}
{{- define "tarn.isProtected" -}}
{{- range keys . }}{{ regexFind `^([^/]+\.)?node-restriction\.kubernetes\.io/` . }}{{ end }}
{{- end }}
