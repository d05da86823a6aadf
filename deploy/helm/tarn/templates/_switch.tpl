{{/* One host with `pools` can upgrade to `hosts` and keep that value. These templates compare the two forms, which needs no cluster. */}}

{{/* tarn.switch.check takes .Values. It fails if `hosts` changes one of `pools`. */}}
{{- define "tarn.switch.check" -}}
{{- $own := dig "pools" .pools .controllerConfig | default list }}
{{- $copies := include "tarn.hosts.copies" .hosts | fromJsonArray }}
{{- range $old := $own }}
  {{- $new := dict }}
  {{- range $copies }}{{ if eq .name $old.name }}{{ $new = . }}{{ end }}{{ end }}
  {{- if not $new }}{{ include "tarn.switch.refuse" (list (print "lacks the pool " .name) "add it") }}{{ end }}
  {{- include "tarn.switch.compare" (list "zone" $old $new) }}
{{- end }}
{{- if and $own (ne (first $own).name (first $copies).name) }}
  {{- include "tarn.switch.refuse" (list "changes the default pool" (printf "list %s first" (first $own).name)) }}
{{- end }}
{{- range $own }}{{ include "tarn.switch.checkPool" (list $ .) }}{{ end }}
{{- end }}

{{/* tarn.switch.checkPool takes .Values and an entry of `pools`. A host that has none of the entry's addresses is new, and can differ. */}}
{{- define "tarn.switch.checkPool" -}}
{{- $values := first . }}
{{- $old := merge dict (last .) (dict "iscsiPort" 3260 "nvmePort" 4420 "chap" "derived") }}
{{- $wanted := include "tarn.switch.addressSet" $old.addresses }}
{{- $addresses := list }}
{{- $controllers := list }}
{{- range $new := include "tarn.hosts.copies" $values.hosts | fromJsonArray }}
  {{- if eq .name $old.name }}
    {{- range .addresses }}
      {{- if has (include "tarn.addressBits" .) (splitList " " $wanted) }}
        {{- $addresses = concat $addresses $new.addresses }}
        {{- if get $new.host "inCluster" }}{{ $controllers = append $controllers $new.host.name }}{{ end }}
        {{- range list "parent" "chap" "iscsiPort" "nvmePort" "multipath" }}{{ include "tarn.switch.compare" (list . $old $new) }}{{ end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if ne $wanted (include "tarn.switch.addressSet" $addresses) }}
  {{- include "tarn.switch.refuse" (list (print "changes the addresses of the pool " $old.name) (print "keep " (join ", " $old.addresses))) }}
{{- end }}
{{- $node := get $values.controller "nodeName" }}
{{- if or (not $controllers) (and $node (not (has $node $controllers))) }}
  {{- include "tarn.switch.refuse" (list (print "removes the controller of the pool " $old.name) "give its host the Node's name and `inCluster: true`") }}
{{- end }}
{{- end }}

{{/* tarn.switch.addressSet prints addresses in a form that ignores their order and spelling. */}}
{{- define "tarn.switch.addressSet" -}}
{{- $set := list }}
{{- range . }}{{ $set = append $set (include "tarn.addressBits" .) }}{{ end }}
{{- uniq $set | sortAlpha | join " " }}
{{- end }}

{{/* tarn.switch.compare takes the name of a setting, the old pool and the new pool. */}}
{{- define "tarn.switch.compare" -}}
{{- $setting := first . }}
{{- $old := get (index . 1) $setting | default "" | toJson }}
{{- $new := get (last .) $setting | default "" | toJson }}
{{- if ne $old $new }}
  {{- include "tarn.switch.refuse" (list (printf "changes %s of the pool %s to %s" $setting (last .).name $new) (print "keep " $old)) }}
{{- end }}
{{- end }}

{{/* tarn.switch.refuse takes the change and its repair. */}}
{{- define "tarn.switch.refuse" -}}
{{- fail (printf "hosts %s: %s. If you intend this change, set the older value pools to []" (first .) (last .)) }}
{{- end }}
