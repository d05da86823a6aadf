apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tarn-controller
  namespace: tarn
spec:
  template:
    spec:
      containers:
      - name: csi-snapshotter
        image: csi-snapshotter
        args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --retry-interval-max=1m
        - --extra-create-metadata
        # If the group snapshot CRDs are missing, the sidecar logs that and runs without group snapshots.
        securityContext:
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        resources:
          requests: {cpu: 3m, memory: 48Mi}
          limits: {memory: 256Mi}
        volumeMounts:
        - {name: socket, mountPath: /csi}
