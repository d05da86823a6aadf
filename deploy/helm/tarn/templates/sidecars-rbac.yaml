{{- if include "tarn.enabled" . -}}
{{- with include "tarn.sidecars.ownAccount" .Values -}}
# The sidecars use this account instead of their pod's, which can read the keys. rbac.yaml has its other roles.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "tarn.labels" $ | nindent 4 }}
---
# Tarn passes the token of that account to the sidecars.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tarn-sidecar-token{{ $.Values.nameSuffix }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "tarn.labels" $ | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [serviceaccounts/token]
  resourceNames: [{{ . }}]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tarn-sidecar-token{{ $.Values.nameSuffix }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "tarn.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tarn-sidecar-token{{ $.Values.nameSuffix }} }
subjects:
- {kind: ServiceAccount, name: {{ include "tarn.sidecars.account" $ }}, namespace: {{ $.Release.Namespace | quote }} }
{{- if $.Values.router.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "tarn.labels" $ | nindent 4 }}
rules:
# The sidecars elect their leaders.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
{{- if $.Values.csiDriver.storageCapacity }}
- apiGroups: [storage.k8s.io]
  resources: [csistoragecapacities]
  verbs: [get, list, watch, create, update, patch, delete]
# The provisioner reads its pod and ReplicaSet to find the Deployment that owns the CSIStorageCapacity objects.
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [get]
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "tarn.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ . }} }
subjects:
- {kind: ServiceAccount, name: {{ . }}, namespace: {{ $.Release.Namespace | quote }} }
{{- end }}
{{- end }}
{{- end }}
