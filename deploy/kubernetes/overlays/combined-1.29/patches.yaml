# `make overlays` generates this file from the chart in deploy/helm/tarn, whose templates explain each field.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tarn-keys
  namespace: tarn
rules:
- apiGroups:
  - ""
  resourceNames:
  - tarn-key-service
  resources:
  - configmaps
  verbs:
  - get
  - patch
- apiGroups:
  - ""
  resources:
  - secrets
  verbs:
  - create
- apiGroups:
  - ""
  resourceNames:
  - tarn-master-key
  resources:
  - secrets
  verbs:
  - get
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - get
