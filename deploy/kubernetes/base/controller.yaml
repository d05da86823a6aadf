# The controller runs on the storage host. A StatefulSet never runs two copies of a pod, so no leader election is
# needed.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tarn-controller
  namespace: tarn
spec:
  # Older Kubernetes versions require this field. The Service does not need to exist.
  serviceName: tarn-controller
  replicas: 1
  updateStrategy: {type: RollingUpdate}
  # The default, OrderedReady, never replaces an unready pod, even after its spec is fixed.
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
      annotations:
        kubectl.kubernetes.io/default-container: tarn
    spec:
      serviceAccountName: tarn-controller
      priorityClassName: system-cluster-critical
      nodeSelector:
        kubernetes.io/os: linux
        # This pod receives the master key. A kubelet cannot set a label with this prefix on its own node.
        node-restriction.kubernetes.io/tarn-storage-host: "true"
      # The controller must run where the pool is, regardless of taints.
      tolerations:
      - operator: Exists
      # LIO's portals and the NFS server's caches belong to the network namespace of the calling process.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # Tarn looks up child processes in the host's /proc to kill them, so their PIDs must match.
      hostPID: true
      # dmsetup waits on a System V semaphore that the host's udev must be able to access.
      hostIPC: true
      # Longer than tarn's shutdown: 30 s for calls, then 30 s for background operations.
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
        # Events about pools are attached to this pod.
        - name: POD_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
        - name: POD_UID
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.uid}}
        # These settings are variables instead of flags, so that commands in the container inherit them.
        - name: TARN_CONFIG
          value: /etc/tarn/config/controller.yaml
        - name: TARN_MODE
          value: controller
        - name: TARN_DRIVER_NAME
          value: $(DRIVER_NAME)
        - name: TARN_HOST_ROOT
          value: /host
        - name: TARN_MASTER_KEY_FILE
          value: /etc/tarn/key/master.key
        - name: TARN_MASTER_KEY_SECRET
          value: tarn-master-key
        - name: TARN_ENDPOINT
          value: unix:///run/tarn/csi.sock
        - name: TARN_KEY_SERVICE_PORT
          value: "19806"
        - name: TARN_KEY_SERVICE_CONFIG_MAP
          value: tarn-key-service
        - name: TARN_KEY_SERVICE_NODE_ACCOUNT
          value: tarn-node
        securityContext:
          # Required for bidirectional mount propagation, /dev/zfs and configfs. See docs/security.md.
          privileged: true
          readOnlyRootFilesystem: true
          runAsUser: 0
        # Ready means that volumes can be served. There is no liveness probe: a restart cannot fix a suspended pool, and
        # commands stuck in the kernel would keep the old container from exiting.
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: 19807, path: /healthz, scheme: HTTP}
          initialDelaySeconds: 2
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        # There is no memory limit, because it could kill zfs or fsck in the middle of an operation.
        resources:
          requests: {cpu: 35m, memory: 64Mi}
        volumeMounts:
        - {name: host, mountPath: /host, mountPropagation: Bidirectional}
        - {name: config, mountPath: /etc/tarn/config, readOnly: true}
        - {name: key, mountPath: /etc/tarn/key, readOnly: true}
      - name: csi-provisioner
        image: csi-provisioner
        args:
        - --csi-address=/csi/csi.sock
        # Longer than tarn's operationTimeout (2 min), so that the sidecar waits for the result instead of retrying.
        - --timeout=150s
        - --worker-threads=16
        - --retry-interval-max=1m
        # Passes the claim's name, which `tarn volumes` shows.
        - --extra-create-metadata
        - --controller-publish-readonly
        securityContext: &unprivileged
          # Runs as root because root owns the socket, but without capabilities or a writable filesystem.
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        resources: &sidecar
          requests: {cpu: 3m, memory: 48Mi}
          limits: {memory: 256Mi}
        volumeMounts: &socket
        - {name: socket, mountPath: /csi}
      - name: csi-attacher
        image: csi-attacher
        args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --retry-interval-max=1m
        # Each page of ListVolumes must fit into a gRPC message of 4 MiB.
        - --max-entries=500
        securityContext: *unprivileged
        resources: *sidecar
        volumeMounts: *socket
      - name: csi-resizer
        image: csi-resizer
        args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --retry-interval-max=1m
        # Tarn expands volumes online, so the resizer need not watch pods.
        - --handle-volume-inuse-error=false
        securityContext: *unprivileged
        resources: *sidecar
        volumeMounts: *socket
      - name: liveness-probe
        image: livenessprobe
        args:
        - --csi-address=/csi/csi.sock
        - --http-endpoint=127.0.0.1:19807
        - --probe-timeout=4s
        securityContext: *unprivileged
        resources: *sidecar
        volumeMounts: *socket
      volumes:
      - name: host
        hostPath: {path: /, type: Directory}
      - name: socket
        hostPath: {path: /run/tarn, type: DirectoryOrCreate}
      - name: config
        configMap: {name: tarn-controller}
      # The controller creates this Secret at its first start. The mount lets later starts work without the API server.
      - name: key
        secret: {secretName: tarn-master-key, optional: true, defaultMode: 0400}
