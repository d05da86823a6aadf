{{/* tarn.checkTogether refuses values that are valid alone but contradict each other. */}}
{{- define "tarn.checkTogether" -}}
{{- $node := include "tarn.nodeConfig" . | fromYaml }}
{{- if .Values.ephemeral.pool }}{{ $node = mergeOverwrite $node (dict "ephemeral" .Values.ephemeral) }}{{ end }}
{{- include "tarn.checkConfig" $node }}
{{- $controller := include "tarn.controllerConfig" . | fromYaml }}
{{- include "tarn.checkConfig" $controller }}
{{- $pools := list }}
{{- $routed := .Values.router.enabled }}
{{- if $routed }}{{ include "tarn.router.check" . }}{{ end }}
{{- if or $routed .Values.controller.enabled }}{{ range ternary .Values.router.pools $controller.pools $routed }}{{ $pools = append $pools .name }}{{ end }}{{ end }}
{{- range get $controller "retiredPools" | default list }}
  {{- if has (lower .) $pools }}{{ fail (printf "retiredPools has %q, which is also in %s: remove one of the entries" . (ternary "router.pools" "pools" $routed)) }}{{ end }}
{{- end }}
{{- include "tarn.backup.check" (list .Values $controller (and .Values.controller.enabled (eq (len $pools) (len $controller.pools)))) }}
{{- $kms := ternary (list "local") list .Values.kmsProvider.enabled }}
{{- range get $controller "kms" | default list }}{{ $kms = append $kms (lower .name) }}{{ end }}
{{- range $i, $class := .Values.storageClasses }}
  {{- if $class.enabled }}
    {{- $pool := include "tarn.parameter" (list $class "pool") }}
    {{- if and $pool $pools (not (has $pool $pools)) }}
      {{- fail (printf "storageClasses[%d].parameters.pool is %q; it must be one of %s" $i $pool (join ", " $pools)) }}
    {{- end }}
    {{- if include "tarn.parameter" (list $class "poolSelector") }}
      {{- if not $routed }}{{ fail (printf "the class %s has poolSelector, which needs a router: set router.enabled=true, or use pool" $class.name) }}{{ end }}
      {{- if $pool }}{{ fail (printf "the class %s has both pool and poolSelector: remove one" $class.name) }}{{ end }}
    {{- end }}
  {{- end }}
  {{- /* The plugins of hosts outside the cluster are unknown here. */}}
  {{- if and $class.enabled $.Values.controller.enabled (eq (len $pools) (len $controller.pools)) }}
    {{- $named := include "tarn.parameter" (list $class "kms") }}
    {{- if and (include "tarn.classes.encrypted" $class) (not $kms) }}
      {{- fail (printf "the class %s has encryption on, but there is no KMS: set kmsProvider.enabled=true, or add a plugin to kms" $class.name) }}
    {{- else if and $named (not (has $named $kms)) }}
      {{- fail (printf "the class %s has kms %q, but the configured names are %s: correct the name, or add the plugin to kms" $class.name $named (toJson $kms)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.checkConfig compares the settings of one configuration file, with the program's defaults. */}}
{{- define "tarn.checkConfig" -}}
{{- $earlier := list }}
{{- range $pool := get . "pools" | default list }}
  {{- range $earlier }}
    {{- if eq .name $pool.name }}{{ fail (printf "pools has the name %q twice: give each pool its own name" .name) }}{{ end }}
    {{- if or (hasPrefix (print .parent "/") (print $pool.parent "/")) (hasPrefix (print $pool.parent "/") (print .parent "/")) }}
      {{- fail (printf "pools has the overlapping parents %q and %q: give each pool a separate dataset" .parent $pool.parent) }}
    {{- end }}
  {{- end }}
  {{- $earlier = append $earlier $pool }}
{{- end }}
{{- $default := dig "ephemeral" "defaultBytes" 1073741824 . | int64 }}
{{- $max := dig "ephemeral" "maxBytes" 10737418240 . | int64 }}
{{- if gt $default $max }}
  {{- fail (printf "ephemeral.maxBytes is %d, below the default size of %d bytes: raise it, or lower nodeConfig.ephemeral.defaultBytes" $max $default) }}
{{- end }}
{{- $prefix := get . "iqnPrefix" | default (print "iqn.2026-01." (get . "driverName" | default "io.github.tarn-csi")) }}
{{- $length := print $prefix ":" (get . "instance" | default "tarn") | len }}
{{- if gt $length 154 }}{{ fail (printf "iqnPrefix and instance have %d bytes together: shorten them to at most 154" $length) }}{{ end }}
{{- end }}
