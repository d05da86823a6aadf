{{- if include "tarn.enabled" . -}}
# The controller fills this object with the addresses and certificate of its key service (docs/security.md).
apiVersion: v1
kind: ConfigMap
metadata:
  name: tarn-key-service{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  namespace: {{ .Release.Namespace | quote }}
{{- $disks := include "tarn.hasDisks" (include "tarn.controllerConfig" . | fromYaml).protocols }}
{{- $hostServes := and $disks (not .Values.router.enabled) }}
{{- if and $disks .Values.controller.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tarn-keys{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  namespace: {{ .Release.Namespace | quote }}
rules:
{{- if $hostServes }}
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [tarn-key-service{{ .Values.nameSuffix }}]
  verbs: [get, patch]
{{- end }}
{{- /* With `hosts`, a router creates the key. Whoever creates a Secret can obtain the routers' token, and so the CA. */}}
{{- if not .Values.hosts }}
# The controller creates the master key once. Kubernetes cannot limit `create` to one name.
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
{{- end }}
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ .Values.chap.masterKeySecret | quote }}]
  verbs: [get]
{{- if and $hostServes (semverCompare "<1.30.0-0" .Capabilities.KubeVersion.Version) }}
# Before Kubernetes 1.30, a token names its pod but not its node.
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tarn-keys{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  namespace: {{ .Release.Namespace | quote }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tarn-keys{{ .Values.nameSuffix }} }
subjects:
- {kind: ServiceAccount, name: tarn-controller{{ .Values.nameSuffix }}, namespace: {{ .Release.Namespace | quote }} }
{{- end }}
{{- if or $hostServes .Values.router.enabled }}
---
# A review tells the controller on which node the pod runs that asks for a key.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tarn-token-review{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
rules:
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tarn-token-review{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: tarn-token-review{{ .Values.nameSuffix }} }
subjects:
- {kind: ServiceAccount, name: {{ include "tarn.sidecars.account" . }}, namespace: {{ .Release.Namespace | quote }} }
{{- end }}
{{- end }}
