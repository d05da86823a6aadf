# `make overlays` generates this file from the chart in deploy/helm/tarn, whose templates explain each field.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-capacity
  namespace: tarn
rules:
- apiGroups:
  - storage.k8s.io
  resources:
  - csistoragecapacities
  verbs:
  - get
  - list
  - watch
  - create
  - update
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-capacity
  namespace: tarn
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tarn-capacity
subjects:
- kind: ServiceAccount
  name: tarn-controller
  namespace: tarn
- kind: ServiceAccount
  name: tarn-sidecars
  namespace: tarn
- kind: ServiceAccount
  name: tarn-controller-nfs
  namespace: tarn
- kind: ServiceAccount
  name: tarn-sidecars-nfs
  namespace: tarn
- kind: ServiceAccount
  name: tarn-controller-iscsi
  namespace: tarn
- kind: ServiceAccount
  name: tarn-sidecars-iscsi
  namespace: tarn
