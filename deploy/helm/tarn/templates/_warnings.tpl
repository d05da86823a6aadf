{{/* tarn.warn takes .Values and a text for NOTES.txt. */}}
{{- define "tarn.warn" }}{{ $_ := set (first .) "warnings" (append (first .).warnings (last .)) }}{{ end }}

{{/* tarn.warnIfSet takes .Values, keys such as router.nodeNames, and the reason why they are ignored. */}}
{{- define "tarn.warnIfSet" -}}
{{- range index . 1 }}
  {{- if include "tarn.isSet" (list (first $) .) }}{{ include "tarn.warn" (list (first $) (printf "%s is ignored: %s" . (last $))) }}{{ end }}
{{- end }}
{{- end }}

{{/* tarn.warnOfIgnored takes .Values and the rules. It reports the values that have no effect in this layout. */}}
{{- define "tarn.warnOfIgnored" -}}
{{- $values := first . }}
{{- range $reason, $keys := (last .).ignored }}{{ include "tarn.warnIfSet" (list $values $keys $reason) }}{{ end }}
{{- if not $values.router.enabled }}
  {{- $keys := list "router.nodeNames" "router.hostNetwork" "router.keyServiceAddresses" "router.extraEnv" "routerConfig" }}
  {{- include "tarn.warnIfSet" (list $values $keys "set hosts") }}
{{- end }}
{{- $isOnWorker := not (and $values.controller.enabled (has (first $values.router.nodeNames) $values.controller.nodeNames)) }}
{{- if and $values.hosts (or (rest $values.hosts) $isOnWorker) (eq (len $values.router.nodeNames) 1) }}
  {{- $text := "all routers run on %s, so no volume of any host can be attached while it is down: list two nodes in router.nodeNames" }}
  {{- include "tarn.warn" (list $values (printf $text (first $values.router.nodeNames))) }}
{{- end }}
{{- if not $values.controller.enabled }}{{ include "tarn.warnOfOutsideHost" $values }}{{ end }}
{{- end }}

{{/* tarn.warnOfOutsideHost takes .Values. It reports the controller's settings that no router takes over. */}}
{{- define "tarn.warnOfOutsideHost" -}}
{{- $used := concat (include "tarn.router.inherited" . | splitList " ") (list "nodeNetworks" "replication") }}
{{- $keys := list "kms" "controller.extraEnv" "controllerConfig.replication.bandwidthBytes" }}
{{- $reason := "set it in /etc/tarn on each storage host, because none is in the cluster" }}
{{- include "tarn.warnIfSet" (list . $keys $reason) }}
{{- range $key, $value := .controllerConfig }}
  {{- /* false and 0 turn a default off. */}}
  {{- if and (not (has $key $used)) (or $value (has (toString $value) (list "false" "0"))) }}
    {{- include "tarn.warn" (list $ (printf "controllerConfig.%s is ignored: %s" $key $reason)) }}
  {{- end }}
{{- end }}
{{- end }}
