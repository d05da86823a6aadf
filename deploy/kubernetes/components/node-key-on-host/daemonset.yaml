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
      - env:
        - name: NODE_KEY_FILE
          value: /host/var/lib/tarn/node.key
        name: tarn
        volumeMounts:
        - $patch: delete
          mountPath: /etc/tarn/key
      volumes:
      - $patch: delete
        name: key
