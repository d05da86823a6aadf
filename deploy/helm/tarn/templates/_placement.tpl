{{/* tarn.storageHostSelector renders the controller's nodeSelector. It refuses a selector that any node could satisfy. */}}
{{- define "tarn.storageHostSelector" -}}
{{- $label := "node-restriction.kubernetes.io/tarn-storage-host" }}
{{- $selector := deepCopy (get .Values.controller "nodeSelector" | default dict) }}
{{- if .Values.controller.nodeNames }}
  {{- $selector = omit $selector $label }}
{{- else if not (include "tarn.isProtected" $selector) }}
  {{- fail (printf "controller.nodeSelector has only labels that any node can set on itself to obtain the master key: add %s, or set controller.nodeName" $label) }}
{{- end }}
{{- toYaml $selector }}
{{- end }}

{{/* tarn.isProtected takes a nodeSelector. It prints text if a kubelet cannot set one of the labels on its own node. */}}
{{- define "tarn.isProtected" -}}
{{- range keys . }}{{ regexFind `^([^/]+\.)?node-restriction\.kubernetes\.io/` . }}{{ end }}
{{- end }}

{{/* tarn.routerSelector takes .Values.router, and prints the routers' nodeSelector. */}}
{{- define "tarn.routerSelector" -}}
{{- ternary .nodeSelector (omit .nodeSelector "node-restriction.kubernetes.io/tarn-router") (empty .nodeNames) | toYaml }}
{{- end }}

{{/* tarn.affinity takes a component's values. It repeats each term for each of nodeNames, because a term can have only one name. */}}
{{- define "tarn.affinity" -}}
{{- $affinity := get . "affinity" | default dict | deepCopy }}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $terms := list }}
{{- range .nodeNames }}
  {{- $name := dict "key" "metadata.name" "operator" "In" "values" (list .) }}
  {{- range dig "nodeAffinity" $required "nodeSelectorTerms" list $affinity | default (list dict) }}
    {{- $terms = append $terms (set (deepCopy .) "matchFields" (append (get . "matchFields" | default list) $name)) }}
  {{- end }}
{{- end }}
{{- with $terms }}{{ $affinity = mergeOverwrite $affinity (dict "nodeAffinity" (dict $required (dict "nodeSelectorTerms" .))) }}{{ end }}
{{- with $affinity }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* tarn.controllerAffinity also keeps a new pod away from an old pod that has no host port. The update would wait there forever. */}}
{{- define "tarn.controllerAffinity" -}}
{{- $affinity := include "tarn.affinity" .Values.controller | fromYaml }}
{{- if rest .Values.controller.nodeNames }}
  {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
  {{- $labels := set (include "tarn.selector" . | fromYaml) "app.kubernetes.io/component" "controller" }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) }}
  {{- $affinity = mergeOverwrite $affinity (dict "podAntiAffinity" (dict $required (append (dig "podAntiAffinity" $required list $affinity) $term))) }}
{{- end }}
{{- with $affinity }}{{ toYaml . }}{{ end }}
{{- end }}
