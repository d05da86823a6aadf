# One storage host with two pools, reached by two networks.

# Run both the controller and a node on this host.
mode: all

# Each pool has its own name, parent and addresses. A storage class selects a pool
# by name.
pools:
    # Spinning disks, over NFS and iSCSI. The name is a part of volume IDs.
  - name: archive
    # A parent can be at any depth in a pool, but not below another parent.
    parent: archive/k8s/csi
    # Both networks: portals are tried in this order.
    addresses: [192.0.2.10, "2001:db8::10"]
    # The CHAP credentials come from the secrets of the storage class.
    chap: secrets
  - name: fast
    parent: nvme/csi
    addresses: [198.51.100.10]

# The networks that node addresses must belong to. Other addresses are rejected, so
# a node cannot have a volume exported to an outside host.
nodeNetworks: [192.0.2.0/24, 198.51.100.0/24, "2001:db8::/64"]

# The node name. The default is the host name.
nodeName: storage-1

# The client addresses of this node. The default is the source address of the routes
# to the portals.
nodeAddresses: [192.0.2.10, 198.51.100.10]

# Topology labels of this node, for scheduling. Volumes are not tied to a segment,
# because every node reaches every volume. All keys must have the same prefix. Set a
# topology on the controller and all nodes, or omit it everywhere. Kubernetes cannot
# provision volumes if only the controller has a topology.
topology:
  topology.tarn-csi.github.io/zone: z1

# The names of former pools. Their volumes and snapshots count as deleted. A call for
# any other unknown pool fails, so that the orchestrator does not forget its volumes.
retiredPools: [old]

# The parent datasets of democratic-csi or zfs-localpv whose volumes
# `kubectl tarn import` may take.
importFrom: [tank/k8s]

# The KMS v2 plugins that wrap the keys of encrypted volumes (docs/kms.md).
kms:
    # The name that storage classes use. Never change it: each volume records it.
  - name: local
    # The plugin's socket. With hostRoot, this is a path on the host.
    endpoint: unix:///run/tarn/kms.sock
    # The timeout of one call to the plugin: 100ms to 5m.
    timeout: 3s

# Backups by restic, for the volumes of each class with the parameter `backup`.
backup:
  # The path of restic 0.17.1 or later. An empty value uses the host's restic.
  restic: ""
  # The repositories that receive backups.
  targets:
      # The name used in storage classes. Volumes record it.
    - name: offsite
      # The address in restic's form, without a password.
      repository: s3:https://s3.example.com/tarn-backups
      # A file of NAME=VALUE lines that only root can read, or a directory with one
      # file for each variable. It has RESTIC_PASSWORD and the server's credentials,
      # such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Changes need no restart.
      secrets: /etc/tarn/offsite.env
      # A name for this cluster's backups, which no other cluster has. A new repository needs it.
      # Give all hosts of a cluster the same name, and keep it when you rebuild them.
      installation: production
      # With segments, a backup reads only the changed parts of an iSCSI or NVMe
      # volume. The default is image, which reads the whole disk into one file.
      disks: segments
      # The limit in bytes per second. The default of 0 means no limit.
      bandwidthBytes: 50Mi
      # Set this if the server refuses deletions. Another machine must then remove
      # old backups.
      appendOnly: false
      # How long restic may run without progress: 1s to 24h.
      timeout: 10m
      # Settings from `restic options`.
      options: [s3.region=eu-west-1]
