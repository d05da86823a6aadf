{{- if include "tarn.enabled" . -}}
# The minimal permissions of the controller and its sidecars. A single controller elects no leader, and online expansion
# needs no access to pods. Only chap.secretsNamespace, keys.yaml and router-rbac.yaml grant access to Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tarn-controller{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
rules:
# csi-provisioner creates and deletes volumes. csi-attacher and csi-resizer patch finalizers and sizes.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get, list, watch, create, patch, delete]
# csi-provisioner reads claims and sets a finalizer on the source of a clone. tarn watches their annotations.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, watch, update]
# csi-resizer reports the progress of an expansion or modification.
- apiGroups: [""]
  resources: [persistentvolumeclaims/status]
  verbs: [patch]
# The sidecars and tarn report problems as events on claims.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
# csi-provisioner reads the selected node (WaitForFirstConsumer) and its topology.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# csi-provisioner reads topology keys. csi-attacher maps a node name to a node ID.
- apiGroups: [storage.k8s.io]
  resources: [csinodes]
  verbs: [get, list, watch]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses, volumeattributesclasses]
  verbs: [get, list, watch]
# csi-attacher processes attachments. csi-provisioner checks them before deleting a volume.
- apiGroups: [storage.k8s.io]
  resources: [volumeattachments]
  verbs: [get, list, watch, patch]
- apiGroups: [storage.k8s.io]
  resources: [volumeattachments/status]
  verbs: [patch]
# tarn identifies the cluster by the UID of this namespace.
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
# tarn checks its CSIDriver object against its configuration.
- apiGroups: [storage.k8s.io]
  resources: [csidrivers]
  resourceNames: [{{ include "tarn.driver" . }}]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tarn-controller{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tarn-controller{{ .Values.nameSuffix }}
{{ include "tarn.sidecars.subjects" . }}
---
# tarn keeps the rebind annotation of a deleted claim in a Lease, until the next claim has used it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tarn-claims{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  namespace: {{ .Release.Namespace | quote }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [list, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tarn-claims{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  namespace: {{ .Release.Namespace | quote }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tarn-claims{{ .Values.nameSuffix }}
subjects:
- kind: ServiceAccount
  name: {{ include "tarn.sidecars.account" . }}
  namespace: {{ .Release.Namespace | quote }}
{{- if .Values.snapshots }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tarn-snapshots{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
rules:
# csi-provisioner sets a finalizer on a snapshot while restoring it.
- apiGroups: [snapshot.storage.k8s.io]
  resources: [volumesnapshots]
  verbs: [get, list, watch, update]
- apiGroups: [snapshot.storage.k8s.io]
  resources: [volumesnapshotclasses]
  verbs: [get, list, watch]
# csi-snapshotter creates and deletes the snapshots that the snapshot-controller requests.
- apiGroups: [snapshot.storage.k8s.io]
  resources: [volumesnapshotcontents]
  verbs: [get, list, watch, update, patch]
- apiGroups: [snapshot.storage.k8s.io]
  resources: [volumesnapshotcontents/status]
  verbs: [update, patch]
- apiGroups: [groupsnapshot.storage.k8s.io]
  resources: [volumegroupsnapshotclasses]
  verbs: [get, list, watch]
- apiGroups: [groupsnapshot.storage.k8s.io]
  resources: [volumegroupsnapshotcontents]
  verbs: [get, list, watch, update, patch]
- apiGroups: [groupsnapshot.storage.k8s.io]
  resources: [volumegroupsnapshotcontents/status]
  verbs: [update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tarn-snapshots{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tarn-snapshots{{ .Values.nameSuffix }}
{{ include "tarn.sidecars.subjects" . }}
{{- end }}
{{- if and .Values.csiDriver.storageCapacity (not .Values.router.enabled) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tarn-capacity{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  namespace: {{ .Release.Namespace | quote }}
rules:
- apiGroups: [storage.k8s.io]
  resources: [csistoragecapacities]
  verbs: [get, list, watch, create, update, patch, delete]
# The provisioner reads its own pod to find the StatefulSet that owns the CSIStorageCapacity objects.
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tarn-capacity{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  namespace: {{ .Release.Namespace | quote }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tarn-capacity{{ .Values.nameSuffix }}
{{ include "tarn.sidecars.subjects" . }}
{{- end }}
{{- if .Values.chap.secretsNamespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tarn-chap{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  namespace: {{ .Values.chap.secretsNamespace | quote }}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tarn-chap{{ .Values.nameSuffix }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
  namespace: {{ .Values.chap.secretsNamespace | quote }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tarn-chap{{ .Values.nameSuffix }}
{{ include "tarn.sidecars.subjects" . }}
{{- end }}
{{- end }}
