{{- if and (include "tarn.enabled" .) .Values.router.enabled -}}
# This account also takes over the bindings of rbac.yaml, so the controller's old sidecars lose their access before a router starts.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tarn-router{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tarn-router{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
rules:
# The sidecars elect their leaders, and the router records the pool that it has chosen for a volume.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, create, update, patch, delete]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [tarn-key-service{{ .Values.nameSuffix }}]
  verbs: [get, patch]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ .Values.chap.masterKeySecret | quote }}]
  verbs: [get]
# The removal of a node reports whether this Secret exists.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ .Values.chap.nodeKeysSecret | quote }}]
  verbs: [get]
# The routers create the CA and the master key, and record the machines. Kubernetes cannot limit `create` to one name.
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [tarn-ca{{ .Values.nameSuffix }}]
  verbs: [get, patch]
{{- if .Values.csiDriver.storageCapacity }}
- apiGroups: [storage.k8s.io]
  resources: [csistoragecapacities]
  verbs: [get, list, watch, create, update, patch, delete]
# The provisioner reads its pod and ReplicaSet to find the Deployment that owns the CSIStorageCapacity objects.
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [get]
{{- end }}
{{- /* Before Kubernetes 1.30, a token names its pod but not its node. */}}
{{- if or .Values.csiDriver.storageCapacity (semverCompare "<1.30.0-0" .Capabilities.KubeVersion.Version) }}
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tarn-router{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tarn-router{{ .Values.nameSuffix }} }
subjects:
- {kind: ServiceAccount, name: tarn-router{{ .Values.nameSuffix }}, namespace: {{ .Release.Namespace | quote }} }
{{- if .Values.controller.enabled }}
---
# A storage host in the cluster records the claims of its volumes, and checks the CSIDriver object.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tarn-storage-host{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get, list]
# A promotion lists the snapshots that a copy lacks.
- apiGroups: [snapshot.storage.k8s.io]
  resources: [volumesnapshotcontents]
  verbs: [list]
- apiGroups: [storage.k8s.io]
  resources: [csidrivers]
  resourceNames: [{{ include "tarn.driver" . }}]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tarn-storage-host{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: tarn-storage-host{{ .Values.nameSuffix }} }
subjects:
- {kind: ServiceAccount, name: tarn-controller{{ .Values.nameSuffix }}, namespace: {{ .Release.Namespace | quote }} }
{{- end }}
{{- end }}
