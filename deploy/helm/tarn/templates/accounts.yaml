{{- if include "tarn.enabled" . -}}
{{- if or .Values.controller.enabled (not .Values.router.enabled) -}}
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
{{- if not (or .Values.controller.enabled .Values.router.enabled) }}
---
# The API token for the sidecars on the storage host. It grants the role tarn-controller. Delete this Secret to revoke
# it.
apiVersion: v1
kind: Secret
metadata:
  name: tarn-controller-token{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  annotations:
    kubernetes.io/service-account.name: tarn-controller{{ .Values.nameSuffix }}
type: kubernetes.io/service-account-token
{{- end }}
{{- end }}
