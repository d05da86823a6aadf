# Values take the same forms as in Tarn's configuration and classes: NFS or nfs, "yes", 10Gi, one item in place of a list.
# Helm converts unquoted values before the chart reads them: 0100 becomes 64, 1.10 becomes 1.1, and no becomes false. Put such
# text in quotes. An unquoted mode works if it gives the owner all permissions, as 0777 and 750 do.

# false renders nothing. A parent chart can use this value as the condition of its dependency.
enabled: true

# Only for an installation that already has it (docs/upgrade.md).
defaults: ""

# The enabled protocols. Before you add nvme, read docs/nvme.md.
protocols: [nfs, iscsi]

# Adds the parameter localAccess to the classes with the shipped names. A pod on the storage host then mounts a ReadWriteOnce
# volume directly, but must stop before the pool can move (docs/local-access.md).
# Kubernetes cannot change a class, so delete these classes before you change this value in an existing installation.
localAccess: false
# For a single machine: all volumes are mounted directly, and other nodes are refused. The host then needs neither an NFS server
# nor iscsid, and it can be drained. Omit its address in `hosts`, so that no router runs (docs/single-machine.md).
localOnly: false

# How long Kubernetes must have marked a node as unreachable before Tarn moves its pods with volumes (docs/node-loss.md).
# "never" turns that off, and removes Tarn's right to delete pods.
movePodsAfter: 30s

# A suffix for a second release in the same cluster. It applies to object names, the driver name, sockets and host
# directories. A second release also needs different ports.
nameSuffix: ""
# The driver name. Every PersistentVolume stores it, so never change it. Empty: io.github.tarn-csi plus nameSuffix.
driverName: ""

# All storage hosts and their pools (docs/machines.md). The list starts the router, and each machine gets its own certificate.
# It replaces pools and controller.nodeName. The first pool is the default pool.
#   hosts:
#   - {name: storage-1, address: 192.0.2.10, inCluster: true, pools: [{name: tank}]}
#   - {name: storage-2, address: 192.0.2.11, pools: [{name: tank, parent: big/csi, standbyEvery: 5m}]}
hosts: []

# Without hosts: the pools to serve, with the same keys as in the configuration file (deploy/samples).
#   pools:
#   - name: tank
#     parent: tank/csi
#     addresses: [192.0.2.10]
pools: []
# The names of pools that are gone permanently. Their PersistentVolumes can be deleted only if the pool is listed here.
retiredPools: []
# The networks that node addresses must belong to. Required, except with localOnly.
nodeNetworks: []
# Addresses of the storage host. A node finds its own address from the route to them. Empty: the pools' addresses.
portalHints: []
# Additional settings for the configuration files.
controllerConfig: {}
nodeConfig: {}
routerConfig: {}

# Labels for all objects and pods. They do not become part of a selector.
commonLabels: {}
# Additional variables for the container tarn in all pods. The extraEnv of controller, router and node take precedence.
#   extraEnv:
#   - {name: GOMAXPROCS, value: "2"}
extraEnv: []
# For the unprivileged containers. Set {type: spc_t} if SELinux denies them Tarn's socket.
seLinuxOptions: {}

global:
  # Replaces the registry of all images. With registry.example.com, Tarn's image is registry.example.com/tarn-csi/tarn.
  imageRegistry: ""

# The image that you imported or pushed (docs/install.md), with a tag for each version.
image:
  repository: ghcr.io/tarn-csi/tarn
  # Empty: the chart's appVersion.
  tag: ""
  # Always, IfNotPresent or Never. Empty: Never for the name of an image that you have built, and otherwise the default of Kubernetes.
  pullPolicy: ""
imagePullSecrets: []
sidecars:
  provisioner: registry.k8s.io/sig-storage/csi-provisioner:v6.4.0
  attacher: registry.k8s.io/sig-storage/csi-attacher:v4.13.0
  resizer: registry.k8s.io/sig-storage/csi-resizer:v2.3.0
  snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.7.0
  registrar: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.18.0
  livenessProbe: registry.k8s.io/sig-storage/livenessprobe:v2.19.0
# Additional arguments, with the keys of `sidecars`. They override the chart's own arguments.
#   sidecarArgs:
#     provisioner: [--v=4, --worker-threads=32]
sidecarArgs: {}

controller:
  # The controller receives the master key, so it selects the storage host by something that a kubelet cannot change:
  # a label with the prefix node-restriction.kubernetes.io/, or nodeName.
  nodeSelector:
    kubernetes.io/os: linux
    node-restriction.kubernetes.io/tarn-storage-host: "true"
  # The name of the storage host's Node. It replaces the label tarn-storage-host.
  nodeName: ""
  tolerations:
  - operator: Exists
  # An affinity can only narrow the choice of nodeSelector and nodeName.
  affinity: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []
  # Empty: RollingUpdate.
  updateStrategy: {}
  # Blocks a drain of the storage host, whose reboot pauses I/O on every node. Disable it for automatic reboots. localOnly omits it.
  podDisruptionBudget: {enabled: true}
  priorityClassName: system-cluster-critical
  # The chart chooses each empty request, here and below. The figures are under `requests` in rules.yaml.
  # There is no memory limit, because it would also apply to zfs, fsck and restic.
  resources:
    requests: {cpu: "", memory: ""}
  sidecarResources:
    requests: {cpu: "", memory: ""}
    limits: {memory: 256Mi}

# With hosts, the routers pass each call to its host (docs/many-hosts.md). They have the sidecars and the key service, and send the events.
router:
  # Empty: 2, or 1 if only one node is named for the routers.
  replicas: ""
  # Set to true if the pod network cannot reach the storage hosts. A node can then run only one router.
  hostNetwork: false
  # The addresses at which nodes reach the routers' key service. Empty: the address of the Service router-keys.
  keyServiceAddresses: []
  # The names of trusted Nodes for the routers. They replace the label tarn-router.
  # Empty: the hosts with inCluster, with the controller's tolerations. The label applies if there are none.
  nodeNames: []
  # The router's certificate can delete every volume, so one label must have the prefix node-restriction.kubernetes.io/.
  nodeSelector:
    kubernetes.io/os: linux
    node-restriction.kubernetes.io/tarn-router: "true"
  # Do not tolerate all taints, or a router stays on a failed node.
  tolerations:
  - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
  - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
  affinity: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []
  # Empty: a RollingUpdate of one pod at a time.
  updateStrategy: {}
  # Lets a drain evict only one router at a time.
  podDisruptionBudget: {enabled: true}
  priorityClassName: system-cluster-critical
  # There is no memory limit, because it would also apply to commands such as `tarn volumes`.
  resources:
    requests: {cpu: "", memory: ""}
  sidecarResources:
    requests: {cpu: "", memory: ""}
    limits: {memory: 256Mi}

node:
  nodeSelector:
    kubernetes.io/os: linux
  tolerations:
  - operator: Exists
  affinity: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []
  # Empty: a RollingUpdate of 60% of the pods at a time. Do not set maxSurge, because a node can run only one pod.
  updateStrategy: {}
  priorityClassName: system-node-critical
  resources:
    requests: {cpu: "", memory: ""}
  sidecarResources:
    requests: {cpu: "", memory: ""}
    limits: {memory: 64Mi}
  # The kubelet's directory on the host.
  kubeletDir: /var/lib/kubelet

# The pods use the host's network, so these ports must be free on the hosts.
ports:
  # The health probes listen on loopback.
  controller: 19807
  node: 19808
  registrar: 19809
  # Nodes fetch their CHAP keys from this port of the storage host, or of the router.
  keyService: 19806
  # Nodes subscribe to this port of each host in hosts.
  directory: 9806
  # The controller accepts the calls of routers on this port.
  router: 9802
  controllerMetrics: 19804
  nodeMetrics: 19805
  # These ports are on a host only with router.hostNetwork.
  routerMetrics: 19802
  routerProbe: 19803

metrics:
  # Serve metrics and the status page on all addresses, without authentication. The port is named "metrics".
  # For the I/O and space of each volume, also set controllerConfig.volumeMetricsLimit (docs/monitoring.md).
  enabled: false
  # These two objects need the Prometheus Operator. Set the labels that your Prometheus selects.
  podMonitor: {enabled: false, interval: "", labels: {}}
  prometheusRule: {enabled: false, labels: {}}
  # A ConfigMap for the dashboard sidecar of Grafana.
  dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}

chap:
  # The Secret with the key master.key. The controller creates it once, and Helm never deletes it.
  masterKeySecret: tarn-master-key
  # An optional Secret that maps node names to keys, for nodes that cannot fetch their key from the controller.
  nodeKeysSecret: tarn-node-keys
  # Read /var/lib/tarn/node.key on each host instead of using nodeKeysSecret.
  nodeKeyOnHost: false
  # A namespace in which the sidecars may read Secrets, for pools with `chap: secrets`. It must exist.
  secretsNamespace: ""

# KMS v2 plugins for encrypted volumes (docs/kms.md). Each endpoint is a socket on the storage host.
#   kms:
#   - {name: vault, endpoint: "unix:///run/vault/kms.sock", timeout: 3s}
kms: []
# Tarn's own plugin, for clusters without a KMS. It runs in the controller's pod under the name "local".
kmsProvider:
  enabled: false
  # The Secret from `tarn kms create-secret`. The chart never creates, changes or deletes it.
  secret: tarn-kms-keys
  # These classes are added to storageClasses if the provider is enabled.
  storageClasses:
  - name: tarn-nfs-encrypted
    parameters: {protocol: nfs, encryption: "on", kms: local}
    fallbackParameters: {mode: "0777", zfs.compression: lz4}
  - name: tarn-ext4-encrypted
    parameters: {protocol: iscsi, csi.storage.k8s.io/fstype: ext4, encryption: "on", kms: local}
    fallbackParameters: {mode: "0777", zfs.compression: lz4}

# Backups by restic (docs/backups.md), for the classes with the parameter `backup`.
backup:
  # The repositories. `secret` names a Secret in the release's namespace, with RESTIC_PASSWORD, the server's credentials and
  # optionally ca.crt. A target can also have disks, bandwidthBytes, appendOnly, timeout and options (deploy/samples/two-pools.yaml).
  # A new repository needs `installation`, a name for this cluster that no other cluster has.
  #   targets:
  #   - {name: offsite, repository: "s3:https://s3.example.com/tarn-backups", secret: offsite, installation: production}
  targets: []
  # An image with a static /usr/bin/restic and cp, such as docker.io/restic/restic:0.20.0. The controller does not start until
  # its node has this image. Empty: the storage host's own restic, which must be 0.17.1 or later.
  resticImage: ""

# Report problems as events on claims and on the pod of the controller or router.
events: true

# Run csi-snapshotter, for VolumeSnapshots. Empty: true, unless the cluster is known to lack the snapshot CRDs.
# snapshotClasses are created only if it has them.
snapshots: ""

# Inline volumes for pods on the storage host. Anyone who can create pods can use them, within these limits
# (docs/security.md). volumeLifecycleModes is immutable, so delete the CSIDriver of an existing installation first.
# Mounts are not affected.
ephemeral:
  # The name of the pool to use. Empty disables ephemeral volumes.
  pool: ""
  # The maximum size and number of ephemeral volumes.
  maxBytes: 10Gi
  maxVolumes: 20

# See docs/development/csidriver.md. Fields that the cluster does not support are omitted.
csiDriver:
  fsGroupPolicy: ReadWriteOnceWithFSType
  seLinuxMount: false
  storageCapacity: false
  # Requires Kubernetes 1.35.
  preventPodSchedulingIfMissing: false
  # Requires Kubernetes 1.33 and is useful with maxVolumesPerNode. At least 10, or 0 to omit the field.
  nodeAllocatableUpdatePeriodSeconds: 0

# The name of the class for claims that name no class. Empty: only a class with `default: true`.
defaultStorageClass: ""
# Parameters for all storage classes, such as snapshots: daily=7. A class gets those that apply to its protocol and encryption.
# Kubernetes cannot change the parameters of a class, so delete the existing classes before you change this value.
commonParameters: {}
# The classes to create. Classes of a disabled protocol are skipped. Besides name and parameters, a class can have
# default (or defaultClass), labels, annotations, mountOptions, reclaimPolicy, volumeBindingMode and allowVolumeExpansion.
# parameters override commonParameters, which override fallbackParameters.
# Mode 0777 lets a pod write to a new volume as any user. docs/security.md explains what limits access.
storageClasses:
- name: tarn-nfs
  parameters: {protocol: nfs}
  fallbackParameters: {mode: "0777", zfs.compression: lz4}
- name: tarn-ext4
  parameters: {protocol: iscsi, csi.storage.k8s.io/fstype: ext4}
  fallbackParameters: {mode: "0777", zfs.compression: lz4}
- name: tarn-xfs
  parameters: {protocol: iscsi, csi.storage.k8s.io/fstype: xfs}
  fallbackParameters: {mode: "0777", zfs.compression: lz4}
- name: tarn-nfs-copy
  parameters: {protocol: nfs, cloneMode: full}
  fallbackParameters: {mode: "0777", zfs.compression: lz4}
- name: tarn-ext4-copy
  parameters: {protocol: iscsi, csi.storage.k8s.io/fstype: ext4, cloneMode: full}
  fallbackParameters: {mode: "0777", zfs.compression: lz4}
- name: tarn-nvme
  parameters: {protocol: nvme, csi.storage.k8s.io/fstype: ext4}
  fallbackParameters: {mode: "0777", zfs.compression: lz4}
snapshotClasses:
- name: tarn
# Requires Kubernetes 1.34.
attributesClasses:
- name: tarn-lz4
  parameters: {zfs.compression: lz4}
- name: tarn-zstd
  parameters: {zfs.compression: zstd}
