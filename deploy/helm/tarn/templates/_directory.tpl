{{/* tarn.directory.config prints the setting that the controller and the nodes share, if the directory is on. */}}
{{- define "tarn.directory.config" -}}
{{- with .Values.directory.servers }}
directory:
  servers:
  {{- range . }}
  - {{ include "tarn.directory.server" (list $ .) | quote }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.directory.replicas prints the number of storage hosts. */}}
{{- define "tarn.directory.replicas" -}}
{{- $hosts := .Values.directory.servers | default list | uniq | len | max 1 (len .Values.controller.nodeNames) }}
{{- if and (gt $hosts 1) (get .Values.controller "nodeName") }}
  {{- fail "controller.nodeName selects one host, but directory.servers lists several: remove controller.nodeName, and label each storage host" }}
{{- end }}
{{- $hosts }}
{{- end }}

{{/* tarn.directory.host prints the host of HOST or HOST:PORT, without brackets. */}}
{{- define "tarn.directory.host" }}{{ regexReplaceAll `^(?:\[(.*)\]|([^:]*))(?::\d+)?$` . "${1}${2}" }}{{ end }}

{{/* tarn.directory.port prints the port of HOST:PORT, or nothing. */}}
{{- define "tarn.directory.port" }}{{ regexFind `^(\[.*\]|[^:]*):\d+$` . | regexFind `\d+$` }}{{ end }}

{{/* tarn.directory.server takes the root and HOST or HOST:PORT. It prints HOST:PORT. */}}
{{- define "tarn.directory.server" -}}
{{- $host := include "tarn.directory.host" (last .) }}
{{- printf (ternary "[%s]:%v" "%s:%v" (contains ":" $host)) $host (include "tarn.directory.port" (last .) | default (first .).Values.ports.directory) }}
{{- end }}

{{/* tarn.directory.onNodes prints "true" if the nodes follow a pool, for which they need their certificate. */}}
{{- define "tarn.directory.onNodes" -}}
{{- if or .Values.hosts .Values.directory.servers (dig "directory" "pools" dict (include "tarn.nodeConfig" . | fromYaml)) }}true{{ end }}
{{- end }}
