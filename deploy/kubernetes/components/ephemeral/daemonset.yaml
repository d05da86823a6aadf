# `make overlays` generates this file from the chart in deploy/helm/tarn, whose templates explain each field.
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: tarn-node
  namespace: tarn
spec:
  template:
    spec:
      containers:
      - args:
        - serve
        - --log-format=json
        - --ephemeral-pool=tank
        - --ephemeral-max-bytes=10737418240
        - --ephemeral-max-volumes=20
        - --controller-endpoint=unix:///run/tarn/csi.sock
        name: tarn
