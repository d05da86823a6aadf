apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: tarn-node
  namespace: tarn
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: tarn
      app.kubernetes.io/component: node
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 60%}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tarn
        app.kubernetes.io/component: node
    spec:
      serviceAccountName: tarn-node
      automountServiceAccountToken: false
      tolerations:
      - operator: Exists
      # ../../base/node.yaml explains why the pod uses the host's namespaces.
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
        - --config=/etc/tarn/config/node.yaml
        - --mode=node
        - --driver-name=io.github.tarn-csi
        - --host-root=/host
        - --node-name=$(NODE_NAME)
        - --node-key-file=/etc/tarn/key/$(NODE_NAME)
        # These kubelet versions derive the socket path from the driver name.
        - --endpoint=unix:///var/lib/kubelet/plugins/io.github.tarn-csi/csi.sock
        - --log-format=json
        env:
        - name: NODE_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        securityContext:
          privileged: true
        resources:
          requests: {cpu: 20m, memory: 48Mi}
        volumeMounts:
        - {name: host, mountPath: /host, mountPropagation: Bidirectional}
        - {name: config, mountPath: /etc/tarn/config, readOnly: true}
        - {name: key, mountPath: /etc/tarn/key, readOnly: true}
      - name: driver-registrar
        image: driver-registrar
        args:
        - --csi-address=/csi/csi.sock
        # The registrar reads and updates its own Node. A role would allow that for every Node, so the registrar
        # uses the kubelet's credentials, which the NodeRestriction admission plugin limits to this Node.
        - --kubeconfig=/etc/kubernetes/kubelet.conf
        env:
        - name: KUBE_NODE_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        resources:
          requests: {cpu: 5m, memory: 16Mi}
        volumeMounts:
        - {name: socket, mountPath: /csi}
        - {name: kubeconfig, mountPath: /etc/kubernetes/kubelet.conf, readOnly: true}
        - {name: kubelet-pki, mountPath: /var/lib/kubelet/pki, readOnly: true}
      volumes:
      # These are kubeadm's paths. With another installer, mount the kubelet's kubeconfig and every file that it names.
      - name: kubeconfig
        hostPath: {path: /etc/kubernetes/kubelet.conf, type: File}
      - name: kubelet-pki
        hostPath: {path: /var/lib/kubelet/pki, type: Directory}
      - name: host
        hostPath: {path: /, type: Directory}
      - name: socket
        hostPath: {path: /var/lib/kubelet/plugins/io.github.tarn-csi, type: DirectoryOrCreate}
      - name: config
        configMap: {name: tarn-node}
      - name: key
        secret: {secretName: tarn-node-keys, optional: true, defaultMode: 0400}
