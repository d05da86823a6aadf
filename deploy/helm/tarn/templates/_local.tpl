{{/* tarn.local.relaxRules takes .Values and the rules. It reads localOnly before the other values, because pools then need no addresses. */}}
{{- define "tarn.local.relaxRules" -}}
{{- $rules := (last .).values.keys }}
{{- $switch := dict "key" "localOnly" "value" (get (first .) "localOnly" | default false) "rule" $rules.localOnly }}
{{- include "tarn.read" $switch }}
{{- if $switch.value }}
  {{- $_ := set $rules.pools.item "needs" (without $rules.pools.item.needs "addresses") }}
  {{- $_ := unset $rules.pools.item.keys.addresses "required" }}
{{- end }}
{{- end }}

{{/* tarn.local.complete takes .Values and the rules. It adds the settings that localOnly and localAccess select, unless they are set. */}}
{{- define "tarn.local.complete" -}}
{{- $values := first . }}
{{- $rules := last . }}
{{- if get $values "localOnly" }}
  {{- range list $values.controllerConfig $values.nodeConfig }}{{ $_ := set . "localOnly" (dig "localOnly" true .) }}{{ end }}
  {{- range $values.pools }}{{ $_ := set . "addresses" (dig "addresses" list .) }}{{ end }}
{{- end }}
{{- if get $values "localAccess" }}
  {{- $used := false }}
  {{- range $values.storageClasses }}
    {{- if has .name $rules.shippedClasses }}
      {{- $used = true }}
      {{- include "tarn.classes.addParameters" (list . (dict "localAccess" "true") "" $rules.parameters) }}
    {{- end }}
  {{- end }}
  {{- if not $used }}{{ include "tarn.warn" (list $values "localAccess is ignored: no class has a shipped name, so set commonParameters.localAccess") }}{{ end }}
{{- end }}
{{- end }}
