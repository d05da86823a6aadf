{{/* An upgrade to `hosts` can keep the older values. These templates compare the two forms, which needs no cluster. */}}

{{/* tarn.switch.check takes .Values. It fails if `hosts` changes a pool that the older values describe. */}}
{{- define "tarn.switch.check" -}}
{{- $own := dig "pools" .pools .controllerConfig | default list }}
{{- $routed := ternary .router.pools $own .router.enabled }}
{{- $key := ternary "router.pools" "pools" .router.enabled }}
{{- $pools := include "tarn.hosts.routedPools" .hosts | fromJsonArray }}
{{- range $old := $routed }}
  {{- $new := dict }}
  {{- range $pools }}{{ if eq .name $old.name }}{{ $new = . }}{{ end }}{{ end }}
  {{- if not $new }}{{ include "tarn.switch.refuse" (list $key (print "lacks the pool " .name) "add it") }}{{ end }}
  {{- /* Without a router, no class can depend on labels. */}}
  {{- range ternary (list "zone" "labels" "cordoned") (list "zone") $.router.enabled }}
    {{- include "tarn.switch.compare" (list $key . $old $new) }}
  {{- end }}
{{- end }}
{{- if and $routed (ne (first $routed).name (first $pools).name) }}
  {{- include "tarn.switch.refuse" (list $key "changes the default pool" (printf "list %s first" (first $routed).name)) }}
{{- end }}
{{- range $own }}{{ include "tarn.switch.checkPool" (list $ .) }}{{ end }}
{{- if .router.enabled }}{{ range $routed }}{{ include "tarn.switch.checkServers" (list $ .) }}{{ end }}{{ end }}
{{- end }}

{{/* tarn.switch.checkPool takes .Values and an entry of `pools`. A host that has none of the entry's addresses is new, and can differ. */}}
{{- define "tarn.switch.checkPool" -}}
{{- $values := first . }}
{{- $old := merge dict (last .) (dict "iscsiPort" 3260 "nvmePort" 4420 "chap" "derived") }}
{{- $wanted := include "tarn.switch.addressSet" $old.addresses }}
{{- $addresses := list }}
{{- $controllers := list }}
{{- $standby := false }}
{{- range $new := include "tarn.hosts.copies" $values.hosts | fromJsonArray }}
  {{- if eq .name $old.name }}
    {{- $standby = or $standby (get . "standbyEvery") }}
    {{- range .addresses }}
      {{- if has (include "tarn.addressBits" .) (splitList " " $wanted) }}
        {{- $addresses = concat $addresses $new.addresses }}
        {{- if get $new.host "inCluster" }}{{ $controllers = append $controllers $new.host.name }}{{ end }}
        {{- range list "parent" "chap" "iscsiPort" "nvmePort" "multipath" }}{{ include "tarn.switch.compare" (list "pools" . $old $new) }}{{ end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if ne $wanted (include "tarn.switch.addressSet" $addresses) }}
  {{- include "tarn.switch.refuse" (list "pools" (print "changes the addresses of the pool " $old.name) (print "keep " (join ", " $old.addresses))) }}
{{- end }}
{{- if $values.controller.enabled }}
  {{- $node := get $values.controller "nodeName" }}
  {{- if or (not $controllers) (and $node (not (has $node $controllers))) }}
    {{- include "tarn.switch.refuse" (list "pools" (print "removes the controller of the pool " $old.name) "give its host the Node's name and `inCluster: true`") }}
  {{- end }}
  {{- $before := dig "replication" "standby" dict $values.controllerConfig }}
  {{- if and (get $before "host") (not $standby) (has $old.name (get $before "pools" | default (list $old.name))) }}
    {{- include "tarn.switch.refuse" (list "pools" (print "ends the standby of the pool " $old.name) (print "set standbyEvery on the host " $before.host)) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.switch.checkServers takes .Values and an entry of router.pools. It cannot compare a host name with an address. */}}
{{- define "tarn.switch.checkServers" -}}
{{- $old := last . }}
{{- $servers := list }}
{{- range include "tarn.hosts.copies" (first .).hosts | fromJsonArray }}
  {{- $servers = append $servers (printf "%s %s %v" .name (include "tarn.addressBits" .host.address) (get .host "directoryPort" | default 9806)) }}
{{- end }}
{{- range $old.hosts }}
  {{- $bits := include "tarn.addressBits" (include "tarn.directory.host" .) }}
  {{- if and $bits (not (has (printf "%s %s %s" $old.name $bits (include "tarn.directory.port" .)) $servers)) }}
    {{- include "tarn.switch.refuse" (list "router.pools" (printf "lacks the host %s of the pool %s" . $old.name) "keep its address and directoryPort") }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.switch.addressSet prints addresses in a form that ignores their order and spelling. */}}
{{- define "tarn.switch.addressSet" -}}
{{- $set := list }}
{{- range . }}{{ $set = append $set (include "tarn.addressBits" .) }}{{ end }}
{{- uniq $set | sortAlpha | join " " }}
{{- end }}

{{/* tarn.switch.compare takes the older value's key, the name of a setting, the old pool and the new pool. */}}
{{- define "tarn.switch.compare" -}}
{{- $setting := index . 1 }}
{{- $old := get (index . 2) $setting | default "" | toJson }}
{{- $new := get (last .) $setting | default "" | toJson }}
{{- if ne $old $new }}
  {{- include "tarn.switch.refuse" (list (first .) (printf "changes %s of the pool %s to %s" $setting (last .).name $new) (print "keep " $old)) }}
{{- end }}
{{- end }}

{{/* tarn.switch.refuse takes the older value's key, the change and its repair. */}}
{{- define "tarn.switch.refuse" -}}
{{- fail (printf "hosts %s: %s. If you intend this change, set the older value %s to []" (index . 1) (last .) (first .)) }}
{{- end }}

{{/* tarn.switch.dropOldValues takes .Values and the keys that `hosts` supersedes. */}}
{{- define "tarn.switch.dropOldValues" -}}
{{- $values := first . }}
{{- $reason := "hosts replaces it" }}
{{- if not $values.controller.enabled }}{{ include "tarn.warn" (list $values (print "controller.enabled is ignored: " $reason)) }}{{ end }}
{{- include "tarn.warnIfSet" (list $values (last .) $reason) }}
{{- range last . }}
  {{- $parent := $values }}
  {{- range splitList "." . | initial }}{{ $parent = get $parent . | default dict }}{{ end }}
  {{- $_ := unset $parent (splitList "." . | last) }}
{{- end }}
{{- end }}
