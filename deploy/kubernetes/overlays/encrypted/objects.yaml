# `make overlays` generates this file from the chart in deploy/helm/tarn, whose templates explain each field.
---
allowVolumeExpansion: true
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  labels:
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-nfs-encrypted
parameters:
  encryption: "on"
  kms: local
  mode: "0777"
  protocol: nfs
  zfs.compression: lz4
provisioner: io.github.tarn-csi
reclaimPolicy: Delete
volumeBindingMode: Immediate
---
allowVolumeExpansion: true
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  labels:
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-ext4-encrypted
parameters:
  csi.storage.k8s.io/fstype: ext4
  encryption: "on"
  kms: local
  mode: "0777"
  protocol: iscsi
  zfs.compression: lz4
provisioner: io.github.tarn-csi
reclaimPolicy: Delete
volumeBindingMode: Immediate
