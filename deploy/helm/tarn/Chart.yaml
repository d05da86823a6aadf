apiVersion: v2
name: tarn
description: "CSI plugin: ZFS pools as container storage, over NFS and iSCSI"
type: application
# `make set-version` writes both versions. appVersion is the default tag of the image.
version: 0.7.0-dev
appVersion: dev
# Newer fields and objects are rendered only if the cluster supports them.
kubeVersion: ">=1.29.0-0"
home: https://github.com/tarn-csi/tarn
sources: ["https://github.com/tarn-csi/tarn"]
keywords: [csi, storage, zfs, nfs, iscsi]
