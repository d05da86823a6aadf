{{/* tarn.warn takes .Values and a text for NOTES.txt. */}}
{{- define "tarn.warn" }}{{ $_ := set (first .) "warnings" (append (first .).warnings (last .)) }}{{ end }}

{{/* tarn.warnIfSet takes .Values, keys such as router.pools, and the reason why they are ignored. */}}
{{- define "tarn.warnIfSet" -}}
{{- range $key := index . 1 }}
  {{- $value := first $ }}
  {{- range splitList "." $key }}{{ $value = get ($value | default dict) . }}{{ end }}
  {{- if $value }}{{ include "tarn.warn" (list (first $) (printf "%s is ignored: %s" $key (last $))) }}{{ end }}
{{- end }}
{{- end }}

{{/* tarn.warnOfIgnored takes .Values and the rules. It reports the values that have no effect in this layout. */}}
{{- define "tarn.warnOfIgnored" -}}
{{- $values := first . }}
{{- range $reason, $keys := (last .).ignored }}{{ include "tarn.warnIfSet" (list $values $keys $reason) }}{{ end }}
{{- if not $values.router.enabled }}
  {{- $keys := list "router.pools" "router.nodeNames" "router.hostNetwork" "router.keyServiceAddresses" "router.extraEnv" "routerConfig" }}
  {{- include "tarn.warnIfSet" (list $values $keys "set hosts or router.enabled") }}
{{- end }}
{{- if not (or $values.hosts $values.sharedCertificates) }}
  {{- include "tarn.warn" (list $values "sharedCertificates is ignored: set hosts, so that each machine gets its own certificate") }}
  {{- $_ := set $values "sharedCertificates" true }}
{{- end }}
{{- if and (rest $values.hosts) (eq (len $values.router.nodeNames) 1) }}
  {{- $text := "all routers run on %s, so no volume of any host can be attached while it is down: list two nodes in router.nodeNames" }}
  {{- include "tarn.warn" (list $values (printf $text (first $values.router.nodeNames))) }}
{{- end }}
{{- if $values.controller.enabled }}{{ include "tarn.warnOfSecondHost" $values }}{{ else }}{{ include "tarn.warnOfOutsideHost" $values }}{{ end }}
{{- end }}

{{/* tarn.warnOfOutsideHost takes .Values. It reports the controller's settings that no router takes over. */}}
{{- define "tarn.warnOfOutsideHost" -}}
{{- $used := ternary (include "tarn.router.inherited" . | splitList " ") list .router.enabled }}
{{- $keys := list "kms" "controller.extraEnv" }}
{{- if .hosts }}
  {{- $used = concat $used (list "nodeNetworks" "replication") }}
  {{- $keys = append $keys "controllerConfig.replication.bandwidthBytes" }}
{{- end }}
{{- range list "nodeNetworks" "retiredPools" }}{{ if not (has . $used) }}{{ $keys = append $keys . }}{{ end }}{{ end }}
{{- range keys .controllerConfig | sortAlpha }}{{ if not (has . $used) }}{{ $keys = append $keys (print "controllerConfig." .) }}{{ end }}{{ end }}
{{- include "tarn.warnIfSet" (list . $keys "set it in /etc/tarn on each storage host, because none is in the cluster") }}
{{- include "tarn.warnIfSet" (list . (list "controller.nodeName") "controller.enabled is false") }}
{{- end }}

{{/* tarn.warnOfSecondHost takes .Values. It reports lists of hosts that are valid, but probably incomplete or mistyped. */}}
{{- define "tarn.warnOfSecondHost" -}}
{{- range .pools }}
  {{- if lt (len .addresses) (len $.directory.servers) }}
    {{- include "tarn.warn" (list $ (printf "the pool %s has fewer addresses than directory.servers: list an address of each host" .name)) }}
  {{- end }}
{{- end }}
{{- $hosts := dig "replication" "hosts" list .controllerConfig }}
{{- $standby := dig "replication" "standby" "host" "" .controllerConfig }}
{{- if not $standby }}
  {{- include "tarn.warnIfSet" (list . (list "controllerConfig.replication.standby") "set its host") }}
{{- else if and (rest $hosts) (not (has $standby $hosts)) }}
  {{- include "tarn.warn" (list . (printf "controllerConfig.replication.standby.host adds %s to the hosts that may receive pools: check the address" $standby)) }}
{{- end }}
{{- end }}
