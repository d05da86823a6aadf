# `make overlays` generates this file from the chart in deploy/helm/tarn, whose templates explain each field.
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tarn-controller
  namespace: tarn
spec:
  template:
    spec:
      containers:
      - args:
        - serve
        - --log-format=json
        - --ephemeral-pool=tank
        name: tarn
