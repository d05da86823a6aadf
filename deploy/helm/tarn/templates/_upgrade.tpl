{{/* These checks stop an upgrade before it changes anything. Without a cluster, lookup returns nothing and they pass. */}}

{{/* tarn.checkStorageHostLabel fails if no node has the label, because the new controller would stay Pending. */}}
{{- define "tarn.checkStorageHostLabel" -}}
{{- $label := "node-restriction.kubernetes.io/tarn-storage-host" }}
{{- if and .Release.IsUpgrade (hasKey (include "tarn.storageHostSelector" . | fromYaml) $label) }}
  {{- $nodes := get (lookup "v1" "Node" "" "") "items" | default list }}
  {{- $labeled := false }}
  {{- range $nodes }}
    {{- if hasKey (dig "metadata" "labels" dict .) $label }}{{ $labeled = true }}{{ end }}
  {{- end }}
  {{- if and $nodes (not $labeled) }}
    {{- fail (printf "no node has the storage host's label: run `kubectl label node NAME %s=true`, or set controller.nodeName" $label) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.checkClassParameters fails if the upgrade would change the parameters of a StorageClass, which Kubernetes refuses. */}}
{{- define "tarn.checkClassParameters" -}}
{{- $changed := list }}
{{- range $class := . }}
  {{- with lookup "storage.k8s.io/v1" "StorageClass" "" $class.name }}
    {{- if ne (get . "parameters" | default dict | toJson) (toJson $class.parameters) }}{{ $changed = append $changed $class.name }}{{ end }}
  {{- end }}
{{- end }}
{{- with $changed }}
  {{- fail (printf "storageClasses: Kubernetes cannot change the parameters of a class: run `kubectl delete storageclass %s` and upgrade again. Existing volumes are not affected" (join " " .)) }}
{{- end }}
{{- end }}
