apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tarn-controller
  namespace: tarn
spec:
  serviceName: tarn-controller
  replicas: 1
  updateStrategy: {type: RollingUpdate}
  # See ../../base/controller.yaml.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: tarn
      app.kubernetes.io/component: controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tarn
        app.kubernetes.io/component: controller
    spec:
      serviceAccountName: tarn-controller
      # Put the name of the storage host here. This pod receives the master key, and before Kubernetes 1.13
      # a kubelet can set any label on its own node.
      nodeName: storage-1
      tolerations:
      - operator: Exists
      # ../../base/controller.yaml explains why the pod uses the host's namespaces.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      hostPID: true
      hostIPC: true
      terminationGracePeriodSeconds: 90
      containers:
      - name: tarn
        image: tarn
        imagePullPolicy: Never
        args:
        - serve
        - --config=/etc/tarn/config/controller.yaml
        - --mode=controller
        - --driver-name=io.github.tarn-csi
        - --host-root=/host
        - --endpoint=unix:///run/tarn/csi.sock
        - --master-key-file=/etc/tarn/key/master.key
        - --log-format=json
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
        - name: POD_UID
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.uid}}
        securityContext:
          privileged: true
        resources:
          requests: {cpu: 50m, memory: 64Mi}
        volumeMounts:
        - {name: host, mountPath: /host, mountPropagation: Bidirectional}
        - {name: config, mountPath: /etc/tarn/config, readOnly: true}
        - {name: key, mountPath: /etc/tarn/key, readOnly: true}
      - name: csi-provisioner
        image: csi-provisioner
        args:
        - --provisioner=io.github.tarn-csi
        - --csi-address=/csi/csi.sock
        resources:
          requests: {cpu: 10m, memory: 32Mi}
        volumeMounts:
        - {name: socket, mountPath: /csi}
      - name: csi-attacher
        image: csi-attacher
        args:
        - --csi-address=/csi/csi.sock
        resources:
          requests: {cpu: 10m, memory: 32Mi}
        volumeMounts:
        - {name: socket, mountPath: /csi}
      volumes:
      - name: host
        hostPath: {path: /, type: Directory}
      - name: socket
        hostPath: {path: /run/tarn, type: DirectoryOrCreate}
      - name: config
        configMap: {name: tarn-controller}
      - name: key
        secret: {secretName: tarn-master-key, optional: true, defaultMode: 0400}
