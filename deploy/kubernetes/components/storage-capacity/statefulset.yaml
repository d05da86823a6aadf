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
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --worker-threads=16
        - --retry-interval-max=1m
        - --extra-create-metadata
        - --controller-publish-readonly
        - --enable-capacity
        - --capacity-ownerref-level=1
        env:
        - name: NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        name: csi-provisioner
