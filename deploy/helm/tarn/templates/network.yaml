{{- if include "tarn.enabled" . -}}
# Tarn's pods accept connections only on these ports. Most network plugins do not filter host-network pods, so the
# storage host also needs a firewall (docs/security.md).
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tarn-no-ingress{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "tarn.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {protocol: TCP, port: {{ .Values.ports.keyService }} }
    {{- if .Values.hosts }}
    - {protocol: TCP, port: {{ dig "replication" "port" 9803 .Values.controllerConfig }} }
    - {protocol: TCP, port: {{ .Values.ports.directory }} }
    - {protocol: TCP, port: {{ .Values.ports.router }} }
    {{- end }}
    {{- if .Values.metrics.enabled }}
    - {protocol: TCP, port: {{ .Values.ports.controllerMetrics }} }
    - {protocol: TCP, port: {{ .Values.ports.nodeMetrics }} }
    {{- if .Values.router.enabled }}
    - {protocol: TCP, port: {{ .Values.ports.routerMetrics }} }
    {{- end }}
    {{- end }}
{{- end }}
