{{/* These templates add Tarn's KMS provider to the controller's pod. Each prints list items, or nothing. */}}

{{/*
tarn.kms.directory prints the host's directory for the socket, which unwraps keys. Sidecars mount /run/tarn, so it is another one.
With `hosts`, the pod has no sidecars, and joining hosts copy its endpoint, which must be that of tarn-kms.service.
*/}}
{{- define "tarn.kms.directory" -}}
/run/tarn{{ .Values.nameSuffix }}{{ if not .Values.hosts }}.kms{{ end }}
{{- end }}

{{/* tarn.kms.env names a host path, because the controller connects after its chroot. */}}
{{- define "tarn.kms.env" -}}
{{- if .Values.kmsProvider.enabled -}}
- {name: TARN_KMS, value: "local=unix://{{ include "tarn.kms.directory" . }}/kms.sock"}
- {name: TARN_KMS_KEY_FILE, value: /etc/tarn/kms/kms.keys}
{{- end }}
{{- end }}

{{- define "tarn.kms.container" -}}
{{- if .Values.kmsProvider.enabled -}}
- name: kms
  {{- include "tarn.imageFields" . | nindent 2 }}
  args: [kms, serve, "--endpoint=unix:///kms/kms.sock", --key-file=/etc/tarn/kms/kms.keys]
  securityContext: {{- include "tarn.unprivileged" .Values | nindent 4 }}
  resources: {{- toYaml .Values.controller.sidecarResources | nindent 4 }}
  volumeMounts:
  - {name: kms-socket, mountPath: /kms}
  - {name: kms-keys, mountPath: /etc/tarn/kms, readOnly: true}
{{- end }}
{{- end }}

{{/* tarn.kms.volume makes the keys optional, so that the controller serves unencrypted volumes even without the Secret. */}}
{{- define "tarn.kms.volume" -}}
{{- if .Values.kmsProvider.enabled -}}
- name: kms-keys
  secret: {secretName: {{ .Values.kmsProvider.secret | quote }}, optional: true, defaultMode: 0400}
- name: kms-socket
  hostPath: {path: {{ include "tarn.kms.directory" . }}, type: DirectoryOrCreate}
{{- end }}
{{- end }}

{{/* tarn.kms.complete adds the provider's classes and refuses contradictory KMS values. */}}
{{- define "tarn.kms.complete" -}}
{{- $provider := merge (get .Values "kmsProvider" | default dict) (dict "enabled" false "secret" "tarn-kms-keys" "storageClasses" list) }}
{{- $_ := set .Values "kmsProvider" $provider }}
{{- $names := list }}
{{- if $provider.enabled }}
  {{- if not .Values.controller.enabled }}{{ fail "kmsProvider needs the controller's pod: on a storage host outside the cluster, use tarn-kms.service" }}{{ end }}
  {{- $_ := set .Values "storageClasses" (concat (.Values.storageClasses | default list) $provider.storageClasses) }}
  {{- $names = list "local" }}
{{- end }}
{{- range get (include "tarn.controllerConfig" . | fromYaml) "kms" | default list }}
  {{- if has (lower .name) $names }}{{ fail (printf "kms has the name %q twice: give each KMS its own name (kmsProvider is named local)" .name) }}{{ end }}
  {{- $names = append $names (lower .name) }}
{{- end }}
{{- end }}
