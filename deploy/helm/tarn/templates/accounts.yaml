{{- if include "tarn.enabled" . -}}
{{- if .Values.controller.enabled -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tarn-controller{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
---
{{- end }}
# Node pods do not use the API server, so this account has no role and no token for the API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tarn-node{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
automountServiceAccountToken: false
{{- end }}
