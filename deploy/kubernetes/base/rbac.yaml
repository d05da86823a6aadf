# The minimal permissions of the controller and its sidecars. A single controller elects no leader, and online expansion
# needs no access to pods. Only components/chap-secrets and keys.yaml grant access to Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tarn-controller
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
  resourceNames: [io.github.tarn-csi]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tarn-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tarn-controller
subjects:
- kind: ServiceAccount
  name: tarn-controller
  namespace: tarn
---
# tarn keeps the rebind annotation of a deleted claim in a Lease, until the next claim has used it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tarn-claims
  namespace: tarn
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [list, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tarn-claims
  namespace: tarn
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tarn-claims
subjects:
- kind: ServiceAccount
  name: tarn-controller
  namespace: tarn
