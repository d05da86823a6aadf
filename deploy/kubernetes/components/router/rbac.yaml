apiVersion: v1
kind: ServiceAccount
metadata:
  name: tarn-router
  namespace: tarn
  labels: {app.kubernetes.io/name: tarn}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tarn-router
  namespace: tarn
  labels: {app.kubernetes.io/name: tarn}
rules:
# The sidecars elect their leaders, and the router records the pool that it has chosen for a volume.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, create, update, patch, delete]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [tarn-key-service]
  verbs: [get, patch]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [tarn-master-key]
  verbs: [get]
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tarn-router
  namespace: tarn
  labels: {app.kubernetes.io/name: tarn}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tarn-router}
subjects:
- {kind: ServiceAccount, name: tarn-router, namespace: tarn}
---
# A storage host in the cluster records the claims of its volumes, and checks the CSIDriver object.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tarn-storage-host
  labels: {app.kubernetes.io/name: tarn}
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
  resourceNames: [io.github.tarn-csi]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tarn-storage-host
  labels: {app.kubernetes.io/name: tarn}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: tarn-storage-host}
subjects:
- {kind: ServiceAccount, name: tarn-controller, namespace: tarn}
