{{- if include "tarn.enabled" . -}}
{{- if .Values.controller.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: tarn-controller{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
data:
  controller.yaml: |
    {{- include "tarn.controllerConfig" . | nindent 4 }}
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: tarn-node{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
data:
  node.yaml: |
    {{- include "tarn.nodeConfig" . | nindent 4 }}
{{- end }}
