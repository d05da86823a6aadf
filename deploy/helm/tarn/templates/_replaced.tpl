{{/*
Version 0.6.0 could connect machines without the list of hosts. An installation that has switched to the list keeps the values
of that way, so they are not unknown. An installation that has not is refused.
*/}}

{{- define "tarn.replaced.refuse" -}}
{{- fail (printf "machines connect only through the list of hosts, but %s: for a new installation, use the value hosts; otherwise keep version 0.6.0, and follow \"Switch to the list of hosts\" in its manual up to sharedCertificates=false" .) }}
{{- end }}

{{/* tarn.replaced.read takes the root and the rules. It removes the replaced values, and prints "true" if one of them has connected machines. */}}
{{- define "tarn.replaced.read" -}}
{{- $values := (first .).Values }}
{{- $used := list }}
{{- range (last .).replaced }}{{ if include "tarn.isSet" (list $values .) }}{{ $used = append $used . }}{{ end }}{{ end }}
{{- $lacksController := not (dig "enabled" true $values.controller) }}
{{- if $values.hosts }}
  {{- if $lacksController }}{{ include "tarn.warn" (list $values "controller.enabled is ignored: hosts replaces it") }}{{ end }}
{{- else }}
  {{- if $lacksController }}{{ $used = append $used "controller.enabled" }}{{ end }}
  {{- if get $values.router "enabled" }}{{ $used = append $used "router.enabled" }}{{ end }}
{{- end }}
{{- if and $used (or (not $values.hosts) (dig "sharedCertificates" true (pick $values "sharedCertificates"))) }}
  {{- include "tarn.replaced.refuse" (print "the values have " (join ", " $used)) }}
{{- end }}
{{- include "tarn.warnIfSet" (list $values $used "hosts replaces it") }}
{{- include "tarn.unsetValues" (list $values (concat (last .).replaced (last .).replacedCompanions)) }}
{{- if $used }}true{{ end }}
{{- end }}

{{/* tarn.replaced.checkCluster takes the root. It refuses the upgrade of pods that use shared certificates, and of sidecars on a host. */}}
{{- define "tarn.replaced.checkCluster" -}}
{{- $suffix := .Values.nameSuffix }}
{{- $secrets := list (print "tarn-controller-token" $suffix) }}
{{- range $kind, $name := dict "DaemonSet" "tarn-node" "StatefulSet" "tarn-controller" "Deployment" "tarn-router" }}
  {{- range lookup "apps/v1" $kind $.Release.Namespace (print $name $suffix) | dig "spec" "template" "spec" "volumes" list }}
    {{- if eq .name "certs" }}{{ $secrets = append $secrets .secret.secretName }}{{ end }}
  {{- end }}
{{- end }}
{{- range $secrets }}
  {{- if lookup "v1" "Secret" $.Release.Namespace . }}{{ include "tarn.replaced.refuse" (print "this installation uses the Secret " .) }}{{ end }}
{{- end }}
{{- end }}
