# The node plugin runs wherever pods use volumes. Replacing it does not disrupt them, because mounts, iSCSI sessions and
# stage records all live on the host.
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
  # Updates do not disrupt mounts, so nodes can update in parallel. In a two-node cluster, an unready node does not
  # block the other. In a larger cluster, a broken version does not reach every node.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 60%, maxSurge: 0}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tarn
        app.kubernetes.io/component: node
      annotations:
        kubectl.kubernetes.io/default-container: tarn
    spec:
      serviceAccountName: tarn-node
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      nodeSelector: {kubernetes.io/os: linux}
      # Pods on tainted nodes also need their volumes mounted and unmounted.
      tolerations:
      - operator: Exists
      # NFS mounts and iSCSI sessions belong to their creator's network namespace. The abstract sockets of iscsid and
      # multipathd are also reachable only in the host's namespace.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # Before detaching a disk, tarn checks that no process on the host uses it.
      hostPID: true
      # multipath waits on a System V semaphore that the host's udev must be able to access.
      hostIPC: true
      terminationGracePeriodSeconds: 90
      containers:
      - name: tarn
        image: tarn
        imagePullPolicy: Never
        args:
        - serve
        - --log-format=json
        env:
        - name: DRIVER_NAME
          value: io.github.tarn-csi
        - name: NODE_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - name: NODE_KEY_FILE
          value: /etc/tarn/key/$(NODE_NAME)
        # These settings are variables instead of flags, so that commands in the container inherit them.
        - name: TARN_CONFIG
          value: /etc/tarn/config/node.yaml
        - name: TARN_MODE
          value: node
        - name: TARN_DRIVER_NAME
          value: $(DRIVER_NAME)
        - name: TARN_HOST_ROOT
          value: /host
        - name: TARN_ENDPOINT
          value: unix:///var/lib/kubelet/plugins/$(DRIVER_NAME)/csi.sock
        - name: TARN_NODE_NAME
          value: $(NODE_NAME)
        - name: TARN_NODE_KEY_FILE
          value: $(NODE_KEY_FILE)
        - name: TARN_KEY_SERVICE_DIR
          value: /etc/tarn/key-service
        securityContext:
          # Required for bidirectional mount propagation and the host's disks. See docs/security.md.
          privileged: true
          readOnlyRootFilesystem: true
          runAsUser: 0
        # There is no liveness probe, because a restart cannot fix host problems such as a missing iscsid.
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: 19808, path: /healthz, scheme: HTTP}
          initialDelaySeconds: 2
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        # There is no memory limit, because it would also apply to fsck of a large disk.
        resources:
          requests: {cpu: 20m, memory: 56Mi}
        volumeMounts:
        # Includes the kubelet's directory.
        - {name: host, mountPath: /host, mountPropagation: Bidirectional}
        - {name: config, mountPath: /etc/tarn/config, readOnly: true}
        - {name: key-service, mountPath: /etc/tarn/key-service, readOnly: true}
        - {name: key, mountPath: /etc/tarn/key, readOnly: true}
      - name: node-driver-registrar
        image: csi-node-driver-registrar
        args:
        - --csi-address=/csi/csi.sock
        - --kubelet-registration-path=/var/lib/kubelet/plugins/$(DRIVER_NAME)/csi.sock
        - --http-endpoint=127.0.0.1:19809
        env:
        - name: DRIVER_NAME
          value: io.github.tarn-csi
        securityContext: &unprivileged
          # Runs as root because root owns the sockets, but without other privileges.
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        # Checks that the registration socket for the kubelet still exists.
        livenessProbe:
          httpGet: {host: 127.0.0.1, port: 19809, path: /healthz, scheme: HTTP}
          initialDelaySeconds: 10
          periodSeconds: 20
          timeoutSeconds: 5
          failureThreshold: 3
        resources: &sidecar
          requests: {cpu: 1m, memory: 16Mi}
          limits: {memory: 64Mi}
        volumeMounts:
        - {name: socket, mountPath: /csi}
        - {name: registration, mountPath: /registration}
      - name: liveness-probe
        image: livenessprobe
        args:
        - --csi-address=/csi/csi.sock
        - --http-endpoint=127.0.0.1:19808
        - --probe-timeout=4s
        securityContext: *unprivileged
        resources: *sidecar
        volumeMounts:
        - {name: socket, mountPath: /csi}
      volumes:
      - name: host
        hostPath: {path: /, type: Directory}
      - name: socket
        hostPath: {path: /var/lib/kubelet/plugins/io.github.tarn-csi, type: DirectoryOrCreate}
      - name: registration
        hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}
      # The node fetches its CHAP key with this token. The API server does not accept the token's audience.
      - name: key-service
        projected:
          defaultMode: 0400
          sources:
          - serviceAccountToken: {audience: tarn-key-service, expirationSeconds: 3600, path: token}
          - configMap: {name: tarn-key-service, optional: true}
      - name: config
        configMap: {name: tarn-node}
      # Keys that an administrator created, by node name. A node uses its entry until it has fetched a key.
      - name: key
        secret: {secretName: tarn-node-keys, optional: true, defaultMode: 0400}
