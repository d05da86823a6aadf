{{- if and (include "tarn.enabled" .) (not .Values.localOnly) (ne (include "tarn.nodeLoss.seconds" .Values) "0") -}}
{{- $name := print "tarn-node-loss" .Values.nameSuffix -}}
# Tarn moves the pods of a lost node. The sidecars' own account does not get these rights.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [list, delete]
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
- apiGroups: [storage.k8s.io]
  resources: [volumeattachments]
  verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }} }
subjects:
- {kind: ServiceAccount, name: {{ include "tarn.sidecars.account" . }}, namespace: {{ .Release.Namespace | quote }} }
---
# The Lease of the election. The role tarn-claims allows its creation.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
- {kind: ServiceAccount, name: {{ include "tarn.sidecars.account" . }}, namespace: {{ .Release.Namespace | quote }} }
{{- end }}
