# `make overlays` generates this file from the chart in deploy/helm/tarn, whose templates explain each field.
---
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-controller-nfs
  namespace: tarn
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-node-nfs
  namespace: tarn
---
allowVolumeExpansion: true
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-nfs
parameters:
  mode: "0777"
  protocol: nfs
  zfs.compression: lz4
provisioner: io.github.tarn-csi-nfs
reclaimPolicy: Delete
volumeBindingMode: Immediate
---
allowVolumeExpansion: true
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-nfs-copy
parameters:
  cloneMode: full
  mode: "0777"
  protocol: nfs
  zfs.compression: lz4
provisioner: io.github.tarn-csi-nfs
reclaimPolicy: Delete
volumeBindingMode: Immediate
---
apiVersion: snapshot.storage.k8s.io/v1
deletionPolicy: Delete
driver: io.github.tarn-csi-nfs
kind: VolumeSnapshotClass
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-nfs
---
apiVersion: storage.k8s.io/v1
driverName: io.github.tarn-csi-nfs
kind: VolumeAttributesClass
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-nfs-lz4
parameters:
  zfs.compression: lz4
---
apiVersion: storage.k8s.io/v1
driverName: io.github.tarn-csi-nfs
kind: VolumeAttributesClass
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-nfs-zstd
parameters:
  zfs.compression: zstd
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-controller-nfs
  namespace: tarn
spec:
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/instance: tarn-nfs
      app.kubernetes.io/name: tarn
  serviceName: tarn-controller
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: tarn
      labels:
        app.kubernetes.io/component: controller
        app.kubernetes.io/instance: tarn-nfs
        app.kubernetes.io/name: tarn
    spec:
      containers:
      - args:
        - serve
        - --log-format=json
        env:
        - name: DRIVER_NAME
          value: io.github.tarn-csi-nfs
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: POD_UID
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.uid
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
          value: unix:///run/tarn-nfs/csi.sock
        - name: TARN_KEY_SERVICE_PORT
          value: "19806"
        - name: TARN_KEY_SERVICE_CONFIG_MAP
          value: tarn-key-service-nfs
        - name: TARN_KEY_SERVICE_NODE_ACCOUNT
          value: tarn-node-nfs
        - name: SIDECAR_ACCOUNT
          value: tarn-sidecars-nfs
        - name: SIDECAR_TOKEN_DIR
          value: /sidecar-token
        - name: MOVE_PODS_AFTER
          value: 30s
        image: ghcr.io/tarn-csi/tarn:dev
        imagePullPolicy: Never
        name: tarn
        readinessProbe:
          failureThreshold: 3
          httpGet:
            host: 127.0.0.1
            path: /healthz
            port: 19807
            scheme: HTTP
          initialDelaySeconds: 2
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 35m
            memory: 64Mi
        securityContext:
          privileged: true
          readOnlyRootFilesystem: true
          runAsUser: 0
        volumeMounts:
        - mountPath: /host
          mountPropagation: Bidirectional
          name: host
        - mountPath: /etc/tarn/config
          name: config
          readOnly: true
        - mountPath: /etc/tarn/key
          name: key
          readOnly: true
        - mountPath: /sidecar-token
          name: sidecar-token
      - args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --worker-threads=16
        - --retry-interval-max=1m
        - --extra-create-metadata
        - --controller-publish-readonly
        image: registry.k8s.io/sig-storage/csi-provisioner:v6.4.0
        name: csi-provisioner
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 3m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsUser: 0
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /csi
          name: socket
        - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          name: sidecar-token
          readOnly: true
      - args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --retry-interval-max=1m
        - --max-entries=500
        image: registry.k8s.io/sig-storage/csi-attacher:v4.13.0
        name: csi-attacher
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 3m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsUser: 0
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /csi
          name: socket
        - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          name: sidecar-token
          readOnly: true
      - args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --retry-interval-max=1m
        - --handle-volume-inuse-error=false
        image: registry.k8s.io/sig-storage/csi-resizer:v2.3.0
        name: csi-resizer
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 3m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsUser: 0
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /csi
          name: socket
        - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          name: sidecar-token
          readOnly: true
      - args:
        - --csi-address=/csi/csi.sock
        - --timeout=150s
        - --retry-interval-max=1m
        - --extra-create-metadata
        image: registry.k8s.io/sig-storage/csi-snapshotter:v8.7.0
        name: csi-snapshotter
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 3m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsUser: 0
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /csi
          name: socket
        - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          name: sidecar-token
          readOnly: true
      - args:
        - --csi-address=/csi/csi.sock
        - --http-endpoint=127.0.0.1:19807
        - --probe-timeout=4s
        image: registry.k8s.io/sig-storage/livenessprobe:v2.19.0
        name: liveness-probe
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 3m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsUser: 0
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /csi
          name: socket
        - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          name: sidecar-token
          readOnly: true
      dnsPolicy: ClusterFirstWithHostNet
      hostIPC: true
      hostNetwork: true
      hostPID: true
      initContainers:
      - args:
        - sidecar-token
        - tarn-sidecars-nfs
        - /sidecar-token
        image: ghcr.io/tarn-csi/tarn:dev
        imagePullPolicy: Never
        name: sidecar-token
        resources:
          requests:
            cpu: 35m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsUser: 0
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /sidecar-token
          name: sidecar-token
      nodeSelector:
        kubernetes.io/os: linux
        node-restriction.kubernetes.io/tarn-storage-host: "true"
      priorityClassName: system-cluster-critical
      serviceAccountName: tarn-controller-nfs
      terminationGracePeriodSeconds: 90
      tolerations:
      - operator: Exists
      volumes:
      - emptyDir:
          medium: Memory
        name: sidecar-token
      - hostPath:
          path: /
          type: Directory
        name: host
      - hostPath:
          path: /run/tarn-nfs
          type: DirectoryOrCreate
        name: socket
      - configMap:
          name: tarn-controller-nfs
        name: config
      - name: key
        secret:
          defaultMode: 256
          optional: true
          secretName: tarn-master-key
  updateStrategy:
    type: RollingUpdate
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-controller-nfs
  namespace: tarn
spec:
  maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/instance: tarn-nfs
      app.kubernetes.io/name: tarn
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: io.github.tarn-csi-nfs
spec:
  attachRequired: true
  fsGroupPolicy: None
  podInfoOnMount: false
  requiresRepublish: false
  seLinuxMount: false
  storageCapacity: false
  volumeLifecycleModes:
  - Persistent
---
apiVersion: v1
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-key-service-nfs
  namespace: tarn
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-no-ingress-nfs
  namespace: tarn
spec:
  ingress:
  - ports:
    - port: 19806
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: tarn-nfs
      app.kubernetes.io/name: tarn
  policyTypes:
  - Ingress
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-node-loss-nfs
rules:
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - list
  - delete
- apiGroups:
  - ""
  resources:
  - pods/status
  verbs:
  - patch
- apiGroups:
  - storage.k8s.io
  resources:
  - volumeattachments
  verbs:
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-node-loss-nfs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tarn-node-loss-nfs
subjects:
- kind: ServiceAccount
  name: tarn-controller-nfs
  namespace: tarn
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-node-loss-nfs
  namespace: tarn
rules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - get
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-node-loss-nfs
  namespace: tarn
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tarn-node-loss-nfs
subjects:
- kind: ServiceAccount
  name: tarn-controller-nfs
  namespace: tarn
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-node-nfs
  namespace: tarn
spec:
  selector:
    matchLabels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: tarn-nfs
      app.kubernetes.io/name: tarn
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: tarn
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: tarn-nfs
        app.kubernetes.io/name: tarn
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - serve
        - --log-format=json
        env:
        - name: DRIVER_NAME
          value: io.github.tarn-csi-nfs
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: spec.nodeName
        - name: NODE_KEY_FILE
          value: /etc/tarn/key/$(NODE_NAME)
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
        image: ghcr.io/tarn-csi/tarn:dev
        imagePullPolicy: Never
        name: tarn
        readinessProbe:
          failureThreshold: 3
          httpGet:
            host: 127.0.0.1
            path: /healthz
            port: 19808
            scheme: HTTP
          initialDelaySeconds: 2
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 20m
            memory: 56Mi
        securityContext:
          privileged: true
          readOnlyRootFilesystem: true
          runAsUser: 0
        volumeMounts:
        - mountPath: /host
          mountPropagation: Bidirectional
          name: host
        - mountPath: /etc/tarn/config
          name: config
          readOnly: true
        - mountPath: /etc/tarn/key-service
          name: key-service
          readOnly: true
        - mountPath: /etc/tarn/key
          name: key
          readOnly: true
      - args:
        - --csi-address=/csi/csi.sock
        - --kubelet-registration-path=/var/lib/kubelet/plugins/$(DRIVER_NAME)/csi.sock
        - --http-endpoint=127.0.0.1:19809
        env:
        - name: DRIVER_NAME
          value: io.github.tarn-csi-nfs
        image: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.18.0
        livenessProbe:
          failureThreshold: 3
          httpGet:
            host: 127.0.0.1
            path: /healthz
            port: 19809
            scheme: HTTP
          initialDelaySeconds: 10
          periodSeconds: 20
          timeoutSeconds: 5
        name: node-driver-registrar
        resources:
          limits:
            memory: 64Mi
          requests:
            cpu: 1m
            memory: 16Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsUser: 0
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /csi
          name: socket
        - mountPath: /registration
          name: registration
      - args:
        - --csi-address=/csi/csi.sock
        - --http-endpoint=127.0.0.1:19808
        - --probe-timeout=4s
        image: registry.k8s.io/sig-storage/livenessprobe:v2.19.0
        name: liveness-probe
        resources:
          limits:
            memory: 64Mi
          requests:
            cpu: 1m
            memory: 16Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsUser: 0
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /csi
          name: socket
      dnsPolicy: ClusterFirstWithHostNet
      hostIPC: true
      hostNetwork: true
      hostPID: true
      nodeSelector:
        kubernetes.io/os: linux
      priorityClassName: system-node-critical
      serviceAccountName: tarn-node-nfs
      terminationGracePeriodSeconds: 90
      tolerations:
      - operator: Exists
      volumes:
      - hostPath:
          path: /
          type: Directory
        name: host
      - hostPath:
          path: /var/lib/kubelet/plugins/io.github.tarn-csi-nfs
          type: DirectoryOrCreate
        name: socket
      - hostPath:
          path: /var/lib/kubelet/plugins_registry
          type: Directory
        name: registration
      - name: key-service
        projected:
          defaultMode: 256
          sources:
          - serviceAccountToken:
              audience: tarn-key-service
              expirationSeconds: 3600
              path: token
          - configMap:
              name: tarn-key-service-nfs
              optional: true
      - configMap:
          name: tarn-node-nfs
        name: config
      - name: key
        secret:
          defaultMode: 256
          optional: true
          secretName: tarn-node-keys
  updateStrategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 60%
    type: RollingUpdate
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-controller-nfs
rules:
- apiGroups:
  - ""
  resources:
  - persistentvolumes
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - persistentvolumeclaims
  verbs:
  - get
  - list
  - watch
  - update
- apiGroups:
  - ""
  resources:
  - persistentvolumeclaims/status
  verbs:
  - patch
- apiGroups:
  - ""
  resources:
  - events
  verbs:
  - create
  - patch
- apiGroups:
  - ""
  resources:
  - nodes
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - storage.k8s.io
  resources:
  - csinodes
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - storage.k8s.io
  resources:
  - storageclasses
  - volumeattributesclasses
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - storage.k8s.io
  resources:
  - volumeattachments
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - storage.k8s.io
  resources:
  - volumeattachments/status
  verbs:
  - patch
- apiGroups:
  - ""
  resourceNames:
  - kube-system
  resources:
  - namespaces
  verbs:
  - get
- apiGroups:
  - storage.k8s.io
  resourceNames:
  - io.github.tarn-csi-nfs
  resources:
  - csidrivers
  verbs:
  - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-controller-nfs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tarn-controller-nfs
subjects:
- kind: ServiceAccount
  name: tarn-controller-nfs
  namespace: tarn
- kind: ServiceAccount
  name: tarn-sidecars-nfs
  namespace: tarn
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-claims-nfs
  namespace: tarn
rules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - list
  - create
  - patch
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-claims-nfs
  namespace: tarn
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tarn-claims-nfs
subjects:
- kind: ServiceAccount
  name: tarn-controller-nfs
  namespace: tarn
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-snapshots-nfs
rules:
- apiGroups:
  - snapshot.storage.k8s.io
  resources:
  - volumesnapshots
  verbs:
  - get
  - list
  - watch
  - update
- apiGroups:
  - snapshot.storage.k8s.io
  resources:
  - volumesnapshotclasses
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - snapshot.storage.k8s.io
  resources:
  - volumesnapshotcontents
  verbs:
  - get
  - list
  - watch
  - update
  - patch
- apiGroups:
  - snapshot.storage.k8s.io
  resources:
  - volumesnapshotcontents/status
  verbs:
  - update
  - patch
- apiGroups:
  - groupsnapshot.storage.k8s.io
  resources:
  - volumegroupsnapshotclasses
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - groupsnapshot.storage.k8s.io
  resources:
  - volumegroupsnapshotcontents
  verbs:
  - get
  - list
  - watch
  - update
  - patch
- apiGroups:
  - groupsnapshot.storage.k8s.io
  resources:
  - volumegroupsnapshotcontents/status
  verbs:
  - update
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-snapshots-nfs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tarn-snapshots-nfs
subjects:
- kind: ServiceAccount
  name: tarn-controller-nfs
  namespace: tarn
- kind: ServiceAccount
  name: tarn-sidecars-nfs
  namespace: tarn
---
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-sidecars-nfs
  namespace: tarn
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-sidecar-token-nfs
  namespace: tarn
rules:
- apiGroups:
  - ""
  resourceNames:
  - tarn-sidecars-nfs
  resources:
  - serviceaccounts/token
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/instance: tarn-nfs
    app.kubernetes.io/managed-by: kustomize
    app.kubernetes.io/name: tarn
  name: tarn-sidecar-token-nfs
  namespace: tarn
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tarn-sidecar-token-nfs
subjects:
- kind: ServiceAccount
  name: tarn-controller-nfs
  namespace: tarn
