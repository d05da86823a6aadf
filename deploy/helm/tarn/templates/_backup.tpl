{{/* tarn.backup.complete restores the defaults after an empty key, and refuses contradictory values. */}}
{{- define "tarn.backup.complete" -}}
{{- $backup := merge (get .Values "backup" | default dict) (dict "resticImage" "" "targets" list) }}
{{- $_ := set .Values "backup" $backup }}
{{- $other := get .Values.controllerConfig "backup" | default dict }}
{{- if and $backup.targets (not .Values.controller.enabled) }}
  {{- fail "backup.targets needs the controller's pod: on a storage host outside the cluster, add the targets to /etc/tarn/tarn.yaml" }}
{{- else if and $backup.targets (hasKey $other "targets") }}
  {{- fail "backup.targets and controllerConfig.backup.targets are both set: remove one" }}
{{- else if and $backup.resticImage (hasKey $other "restic") }}
  {{- fail "backup.resticImage and controllerConfig.backup.restic are both set: remove one" }}
{{- end }}
{{- if not (and .Values.controller.enabled (or $backup.targets (get $other "targets"))) }}{{ $_ := set $backup "resticImage" "" }}{{ end }}
{{- end }}

{{/* tarn.backup.config takes .Values.backup, and prints the controller's setting or nothing. */}}
{{- define "tarn.backup.config" -}}
{{- $config := dict }}
{{- $targets := list }}
{{- range .targets }}{{ $targets = append $targets (set (omit . "secret") "secrets" (print "/etc/tarn/backup/" (lower .name))) }}{{ end }}
{{- with $targets }}{{ $_ := set $config "targets" . }}{{ end }}
{{- if .resticImage }}{{ $_ := set $config "restic" "/opt/restic/restic" }}{{ end }}
{{- with $config }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* tarn.backup.check takes .Values, the controller's configuration, and whether the controller has all pools. */}}
{{- define "tarn.backup.check" -}}
{{- $names := list }}
{{- range dig "backup" "targets" list (index . 1) }}
  {{- if has (lower .name) $names }}{{ fail (printf "backup.targets has the name %q twice: give each target its own name" .name) }}{{ end }}
  {{- $names = append $names (lower .name) }}
{{- end }}
{{- range concat (first .).storageClasses (get (first .) "attributesClasses" | default list) }}
  {{- $named := include "tarn.parameter" (list . "backup") }}
  {{- if and (last $) (dig "enabled" true .) (not (has $named $names)) (not (regexMatch `^(|none|off|false|f|no|n|0)$` $named)) }}
    {{- fail (printf "the class %s has backup %q, but the targets are %s: correct the name, or add it to backup.targets" .name $named (toJson $names)) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.keySecrets prints the variable that names the Secrets for `tarn keys restore`, or nothing. */}}
{{- define "tarn.keySecrets" -}}
{{- $pairs := ternary (list (print "kms=" .Values.kmsProvider.secret)) list .Values.kmsProvider.enabled }}
{{- range .Values.backup.targets }}{{ $pairs = append $pairs (print "backup/" (lower .name) "=" .secret) }}{{ end }}
{{- with $pairs }}- {name: KEY_SECRETS, value: {{ join "," . | quote }} }{{ end }}
{{- end }}
