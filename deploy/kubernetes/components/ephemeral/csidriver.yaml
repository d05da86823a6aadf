# `make overlays` generates this file from the chart in deploy/helm/tarn, whose templates explain each field.
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: io.github.tarn-csi
spec:
  podInfoOnMount: true
  volumeLifecycleModes:
  - Persistent
  - Ephemeral
