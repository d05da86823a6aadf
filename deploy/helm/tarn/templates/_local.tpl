{{/* tarn.local.relaxRules takes .Values and the rules. It reads localOnly before the other values, because hosts and pools then need no addresses. */}}
{{- define "tarn.local.relaxRules" -}}
{{- $rules := (last .).values.keys }}
{{- $switch := dict "key" "localOnly" "value" (get (first .) "localOnly" | default false) "rule" $rules.localOnly }}
{{- include "tarn.read" $switch }}
{{- if $switch.value }}
  {{- $_ := set $rules.pools.item "needs" (without $rules.pools.item.needs "addresses") }}
  {{- $_ := unset $rules.pools.item.keys.addresses "required" }}
  {{- $_ := set $rules.hosts.item "needs" (without $rules.hosts.item.needs "address") }}
{{- end }}
{{- end }}

{{/*
tarn.local.readSingleHost takes .Values and the rules. A host without an address is a single machine, which needs no router.
The template replaces such a list of hosts with controller.nodeName and pools.
*/}}
{{- define "tarn.local.readSingleHost" -}}
{{- $values := first . }}
{{- range $host := $values.hosts }}
  {{- if not (hasKey $host "address") }}
    {{- if rest $values.hosts }}{{ fail (printf "hosts: %s has no address, which only a single machine can omit: give each host its address" $host.name) }}{{ end }}
    {{- if not (dig "inCluster" true $host) }}{{ fail (printf "hosts: %s is outside the cluster, so no pod can use its volumes with localOnly: remove inCluster" $host.name) }}{{ end }}
    {{- $needAddress := omit $host "name" "inCluster" "pools" | keys }}
    {{- $pools := list }}
    {{- range $host.pools }}
      {{- $needAddress = concat $needAddress (omit . "name" "parent" | keys) }}
      {{- $pools = append $pools (dict "name" .name "parent" (get . "parent" | default (print .name "/csi"))) }}
    {{- end }}
    {{- with $needAddress }}{{ fail (printf "hosts: %s has no address, so it cannot use %s: remove that, or set its address and inCluster" $host.name (sortAlpha . | first)) }}{{ end }}
    {{- if or $values.pools $values.controller.nodeNames }}
      {{- fail "hosts describes the single machine, so pools and controller.nodeName contradict it: remove them, also from an installed release with --set pools=null,controller.nodeName=null" }}
    {{- end }}
    {{- range $pools }}
      {{- include "tarn.read" (dict "key" (printf "hosts: %s: the parent of %s" $host.name .name) "value" .parent "rule" (last $).config.keys.pools.item.keys.parent) }}
    {{- end }}
    {{- $_ := set $values "pools" $pools }}
    {{- $_ := set $values.controller "nodeNames" (list $host.name) }}
    {{- $_ := set $values "hosts" list }}
    {{- include "tarn.requireNodes" (list $host.name) }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
tarn.local.checkGrowth takes the root. It runs when a single machine gets an address. The values no longer show that machine's pools,
so the template reads them from the cluster.
*/}}
{{- define "tarn.local.checkGrowth" -}}
{{- $installed := include "tarn.installedConfig" (list . "controller") | fromYaml }}
{{- $copies := include "tarn.hosts.copies" .Values.hosts | fromJsonArray }}
{{- if and .Values.hosts (get $installed "localOnly") (not (hasKey $installed "hosts")) }}
  {{- range $old := dig "pools" list $installed }}
    {{- $isKept := false }}
    {{- range $copies }}{{ $isKept = or $isKept (and (eq .name $old.name) (eq .parent $old.parent) (get .host "inCluster")) }}{{ end }}
    {{- if not $isKept }}
      {{- fail (printf "hosts: the single machine serves the pool %s, which this upgrade would end: give its host inCluster: true, and the pool the parent %s" $old.name $old.parent) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range .Values.hosts }}
  {{- if and (get $.Values "localOnly") (not (get . "inCluster")) }}
    {{- include "tarn.warn" (list $.Values (printf "%s is outside the cluster, so no pod can use its volumes with localOnly: set localOnly: false, or give it inCluster: true" .name)) }}
  {{- end }}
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
