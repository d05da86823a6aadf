# The router forwards each call to the host of its pool. It carries no I/O. Each sidecar elects its own leader.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tarn-router
  namespace: tarn
  labels: {app.kubernetes.io/name: tarn}
spec:
  replicas: 2
  # Without a surge, a new pod takes the node of the pod that it replaces.
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  selector:
    matchLabels: {app.kubernetes.io/name: tarn, app.kubernetes.io/component: router}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tarn, app.kubernetes.io/component: router}
      annotations:
        kubectl.kubernetes.io/default-container: tarn
    spec:
      serviceAccountName: tarn-router
      priorityClassName: system-cluster-critical
      nodeSelector:
        kubernetes.io/os: linux
        # The router's certificate can delete every volume. A kubelet cannot set a label with this prefix on its own node.
        node-restriction.kubernetes.io/tarn-router: "true"
      tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
      # The pods share a node only if no other node is eligible.
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor
        labelSelector:
          matchLabels: {app.kubernetes.io/name: tarn, app.kubernetes.io/component: router}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
      # Longer than the 30 s that tarn waits for calls.
      terminationGracePeriodSeconds: 45
      containers:
      - name: tarn
        image: ghcr.io/tarn-csi/tarn:dev
        imagePullPolicy: Never
        args:
        - serve
        - --log-format=json
        env:
        # Events about hosts and pools are attached to this pod.
        - name: POD_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
        - name: POD_UID
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.uid}}
        # These settings are variables instead of flags, so that commands in the container inherit them.
        - {name: TARN_CONFIG, value: /etc/tarn/config/router.yaml}
        - {name: TARN_MODE, value: router}
        - {name: TARN_DRIVER_NAME, value: io.github.tarn-csi}
        - {name: TARN_ENDPOINT, value: "unix:///csi/csi.sock"}
        - {name: TARN_RUN_DIR, value: /csi/run}
        - {name: TARN_DIRECTORY_CERT_DIR, value: /etc/tarn/certs}
        - {name: TARN_MASTER_KEY_SECRET, value: tarn-master-key}
        - {name: TARN_KEY_SERVICE_PORT, value: "19806"}
        - {name: TARN_KEY_SERVICE_CONFIG_MAP, value: tarn-key-service}
        - {name: TARN_KEY_SERVICE_NODE_ACCOUNT, value: tarn-node}
        # Nodes need an IP address, because they use the host's resolver. The kubelet inserts that of the Service.
        - name: TARN_KEY_SERVICE_ADDRESS
          value: $(ROUTER_KEYS_SERVICE_HOST)
        ports:
        - {name: probe, containerPort: 19803, protocol: TCP}
        securityContext: &unprivileged
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        # The probes do not depend on any storage host. A router that hangs must restart, because its sidecars keep their leases.
        readinessProbe: {httpGet: {port: probe, path: /healthz, scheme: HTTP}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 3}
        livenessProbe: {httpGet: {port: probe, path: /healthz, scheme: HTTP}, initialDelaySeconds: 120, periodSeconds: 20, timeoutSeconds: 5, failureThreshold: 6}
        # There is no memory limit, because it would also apply to commands such as `tarn volumes`.
        resources:
          requests: {cpu: 10m, memory: 56Mi}
        volumeMounts:
        - {name: socket, mountPath: /csi}
        - {name: config, mountPath: /etc/tarn/config, readOnly: true}
        - {name: certs, mountPath: /etc/tarn/certs, readOnly: true}
      - name: csi-provisioner
        image: registry.k8s.io/sig-storage/csi-provisioner:v6.4.0
        args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        # A host that hangs holds up to 8 workers for each kind of call.
        - --worker-threads=64
        - --retry-interval-max=1m
        - --extra-create-metadata
        - --controller-publish-readonly
        - --leader-election
        # With zones, a volume stays in the zone of its pod's node.
        - --strict-topology
        - --enable-capacity
        # The Deployment owns the objects: two levels above the pod.
        - --capacity-ownerref-level=2
        env:
        - name: NAMESPACE
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}
        - name: POD_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
        securityContext: *unprivileged
        resources: &sidecar
          requests: {cpu: 3m, memory: 48Mi}
          limits: {memory: 256Mi}
        volumeMounts: &socket
        - {name: socket, mountPath: /csi}
      - name: csi-attacher
        image: registry.k8s.io/sig-storage/csi-attacher:v4.13.0
        args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --retry-interval-max=1m
        - --leader-election
        - --worker-threads=64
        securityContext: *unprivileged
        resources: *sidecar
        volumeMounts: *socket
      - name: csi-resizer
        image: registry.k8s.io/sig-storage/csi-resizer:v2.3.0
        args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --retry-interval-max=1m
        - --handle-volume-inuse-error=false
        - --leader-election
        - --workers=64
        securityContext: *unprivileged
        resources: *sidecar
        volumeMounts: *socket
      - name: csi-snapshotter
        image: registry.k8s.io/sig-storage/csi-snapshotter:v8.7.0
        args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --retry-interval-max=1m
        - --extra-create-metadata
        - --leader-election
        - --worker-threads=64
        securityContext: *unprivileged
        resources: *sidecar
        volumeMounts: *socket
      - name: liveness-probe
        image: registry.k8s.io/sig-storage/livenessprobe:v2.19.0
        args:
        - --csi-address=/csi/csi.sock
        - --http-endpoint=:19803
        - --probe-timeout=4s
        securityContext: *unprivileged
        resources: *sidecar
        volumeMounts: *socket
      volumes:
      - name: socket
        emptyDir: {}
      - name: config
        configMap: {name: tarn-router}
      - name: certs
        secret: {secretName: tarn-directory-router, defaultMode: 0440}
---
# The kubelet turns a Service's name into variables for all pods of the namespace. Tarn would read TARN_ROUTER_PORT as a setting.
apiVersion: v1
kind: Service
metadata:
  name: router-keys
  namespace: tarn
  labels: {app.kubernetes.io/name: tarn}
spec:
  selector: {app.kubernetes.io/name: tarn, app.kubernetes.io/component: router}
  ports:
  - {name: keys, port: 19806, protocol: TCP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tarn-router
  namespace: tarn
  labels: {app.kubernetes.io/name: tarn}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: tarn, app.kubernetes.io/component: router}
