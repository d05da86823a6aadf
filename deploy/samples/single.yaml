# One machine with one pool, which both stores and mounts the volumes. Only pools is
# required. All other values shown are the defaults.

# The CSI socket, as unix:///PATH or a plain path. CSI_ENDPOINT and --endpoint
# override it. Only root can connect.
endpoint: unix:///run/tarn/csi.sock

# The services to run: controller on a storage host, node where volumes are mounted,
# or all for both.
mode: all

# The driver name. Never change it: orchestrators store it in every volume, and a
# driver with another name refuses to use the parent datasets.
driverName: io.github.tarn-csi

# The enabled protocols: nfs, iscsi or both, and optionally nvme.
protocols: [nfs, iscsi]

# With "required", the pools' chap settings also apply to NVMe. Kernels without NVMe
# authentication, such as Debian 12's, need "none". The default is "required".
nvmeAuthentication: ""

# Mount all volumes directly on this machine, and refuse other nodes. The machine then
# needs neither an NFS server nor iscsid, and the pools need no addresses.
localOnly: false

# The pools to serve. Tarn uses one parent dataset in each.
pools:
    # The name used in volume IDs and storage classes. Never change it. The ZFS pool
    # itself can be renamed or moved.
  - name: tank
    # The dataset under which volumes are created. It must exist and be reserved for
    # this driver.
    parent: tank/csi
    # The IP addresses at which nodes reach this host, in order of preference.
    addresses: [192.0.2.10]
    # The port of the iSCSI portals at these addresses.
    iscsiPort: 3260
    # The port for NVMe, or 0 for 4420. Pools that share an address need different ports.
    nvmePort: 0
    # Connect each disk to all addresses at once, so that it survives the loss of a link.
    multipath: false
    # Disk authentication. "derived" computes a password per volume and node from
    # the master key. "secrets" reads the credentials from the CSI secrets. "none"
    # checks only the initiator name.
    chap: derived

# The maximum number of volumes per node. With 0, the orchestrator decides.
maxVolumesPerNode: 0

# Report the label topology.kubernetes.io/zone of the Kubernetes Node as this node's
# zone. The node gets the label from the key service.
zoneFromLabel: false

# Ephemeral volumes are declared inline in a pod and are created and destroyed with
# it. The pod must run on the storage host.
ephemeral:
  # The pool to use, which pods cannot override. Empty disables ephemeral volumes.
  pool: ""
  # The size in bytes if the pod does not specify one.
  defaultBytes: 1073741824
  # The largest size in bytes that a pod can request.
  maxBytes: 10737418240
  # The maximum number of ephemeral volumes on this node.
  maxVolumes: 20

# The socket of the local controller that creates ephemeral volumes. Used only in
# mode node.
controllerEndpoint: unix:///run/tarn/csi.sock

# The lower-case prefix of all iSCSI names. The default is "iqn.2026-01." followed
# by the driver name. It must match on storage hosts and nodes.
iqnPrefix: iqn.2026-01.io.github.tarn-csi

# Distinguishes Tarn instances and is part of all iSCSI names. It must match on
# storage hosts and nodes.
instance: tarn

# The master key for derived CHAP passwords, as 64 hexadecimal digits. Mode all
# creates it at the first start. Otherwise run `tarn key --create`.
masterKeyFile: /var/lib/tarn/master.key

# The Kubernetes Secret that a controller reads or creates if masterKeyFile does not exist.
masterKeySecret: ""

# How a controller outside the cluster reaches the Kubernetes API. Pods do not need it.
kubeconfig: ""

# The service from which node pods fetch their CHAP keys. The manifests set these keys.
keyService:
  # The controller's TCP port. 0 disables the service.
  port: 0
  # The IP addresses at which nodes reach that port. Without this list, they use the
  # addresses of the pools. A router needs the address of its Service.
  addresses:
  # The ConfigMap in which the controller publishes its addresses and certificate.
  configMap: tarn-key-service
  # The service account of the node pods.
  nodeAccount: tarn-node
  # Where a node pod mounts that ConfigMap and its token.
  dir: ""

# The directory for the node's stage records and the credentials of `chap: secrets`.
# It must persist across reboots. Do not edit its files.
stateDir: /var/lib/tarn

# The directory for lock files. It need not persist across reboots.
runDir: /run/tarn

# The HTTP address for metrics, health probes and the status page. A bare port
# listens on loopback, and ":9805" on all addresses. There is no authentication.
# Empty disables the server.
httpAddress: ""

# The largest number of volumes that have their own metrics of I/O and space.
# Each volume adds up to seven series. 0 disables these metrics.
volumeMetricsLimit: 0

# The OpenTelemetry collector (OTLP over gRPC) for traces of calls and commands,
# such as http://127.0.0.1:4317. Empty disables tracing.
otlpEndpoint: ""

# Report problems as Kubernetes events. This applies if the controller runs in a pod
# whose service account may create events.
events: true

# Destroy other tools' snapshots of a deleted volume to free its space. Snapshots
# with clones or holds are kept, together with the volume's dataset.
deleteForeignSnapshots: false

# Keep this host's users out of the directory of each parent dataset. Otherwise they
# can remove the files of a volume with mode 0777.
closeParents: true

# How long a deleted volume stays in the trash if it has no keepDeleted of its own:
# up to 3650d. 0 destroys such a volume at once.
defaultKeepDeleted: 7d

# Leave ZFS's block cloning on, although this version of OpenZFS can then return
# wrong data. Otherwise Tarn turns it off for the whole host.
allowUnsafeCloning: false

# Measure the I/O of volumes before OpenZFS 2.2. A reading at the instant at
# which a dataset is unmounted or destroyed can then corrupt kernel memory.
allowUnsafeCounters: false

# The timeout of a call that changes a pool or kernel state: 1s to 1h.
operationTimeout: 2m

# The interval between reconciles, which restore missing exports: 1s to 24h.
reconcileInterval: 1m

# How long iSCSI and NVMe disks wait for an unreachable target before I/O fails and
# filesystems shut down: 1s to 24h. Allow enough time for the storage host to
# reboot.
iscsiOutage: 1h

# How often a node trims each writable filesystem on an iSCSI volume, which
# returns the space of deleted files to the pool: up to 90d. 0 disables it.
trimInterval: 24h

# Raise the request size and the readahead of a node's volumes where the kernel's
# defaults are slow. Values that you have set yourself stay.
tuneVolumes: true

# Without isolation, any pod can read and write all NFS volumes of its node.
isolation:
  # Keep this node's pods and containers from NFS and iSCSI of the storage hosts.
  enabled: true
  # A policy of the network plugin keeps the pods out too. Set this only if that is
  # true. It is needed where the plugin bypasses Tarn's rules.
  networkPolicy: false

# With a list of hosts (hosts.yaml), the directory lets mounted volumes follow a pool to
# another storage host.
directory:
  # The IP address at which this storage host accepts other machines. An empty value
  # means all addresses.
  address: ""
  # The loopback port on which the node redirects iSCSI logins. Keep the port below
  # 1024, so that only root can listen there.
  redirectPort: 860
  # An unused network from which the node takes local addresses for NFS mounts.
  nfsNetwork: 198.18.0.0/16
  # The same for pools with IPv6 addresses.
  nfsNetwork6: 2001:2::/64
  # How long iSCSI disks wait for their pool to appear on a host: 1s to 24h. If the
  # general iscsiOutage is longer, that value applies.
  iscsiOutage: 1h

# With a list of hosts: the copies of pools, for a migration or a standby.
replication:
  # The port on which all hosts listen.
  port: 9803
  # The bytes per second that this host sends, such as 50Mi. 0 means no limit.
  bandwidthBytes: 0

# debug, info, warning or error. Secrets are never logged.
logLevel: info

# text, or json with one object per line.
logFormat: text
