{{- if include "tarn.enabled" . -}}
{{- $metrics := .Values.metrics }}
{{- if dig "podMonitor" "enabled" false $metrics }}
{{- if not $metrics.enabled }}{{ fail "metrics.podMonitor has no port to scrape: set metrics.enabled=true" }}{{ end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: tarn{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.mergedLabels" (list . $metrics.podMonitor) | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "tarn.selector" . | nindent 6 }}
    {{- if .Values.router.enabled }}
    # A router relays the metrics of all hosts, so the controller's alerts would fire twice.
    matchExpressions:
    - {key: app.kubernetes.io/component, operator: NotIn, values: [controller]}
    {{- end }}
  podMetricsEndpoints:
  - port: metrics
    {{- if or (get .Values.controllerConfig "volumeMetricsLimit") (get (get .Values "routerConfig" | default dict) "volumeMetricsLimit") }}
    # Otherwise Tarn's own namespace replaces that of each claim.
    honorLabels: true
    {{- end }}
    {{- with get $metrics.podMonitor "interval" }}
    interval: {{ . }}
    {{- end }}
{{- end }}
{{- if dig "prometheusRule" "enabled" false $metrics }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: tarn{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.mergedLabels" (list . $metrics.prometheusRule) | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if dig "dashboard" "enabled" false $metrics }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: tarn-dashboard{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.mergedLabels" (list . $metrics.dashboard) | nindent 4 }}
data:
  tarn.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
{{- end }}
