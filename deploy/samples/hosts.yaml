# The first of several storage hosts without Kubernetes (docs/machines.md). It creates the CA, and the other
# machines join by token. In a cluster, give the same list to the chart instead.
mode: controller
# The entry of this host. The default is the machine's name.
hostName: storage-1

# All storage hosts. Each machine derives its pools and its peers from this list.
hosts:
  # The name in the certificate. For failover, it must be the output of `uname -n`.
  - name: storage-1
    # The IP address at which the other machines reach the host.
    address: 192.0.2.10
    # The address for copies of a pool. The default is `address`.
    replicationAddress: 198.51.100.10
    # The port at which nodes ask where the pools are.
    directoryPort: 9806
    # The port for routers, and for the holder of the CA.
    routerPort: 9802
    # True if the controller runs in a pod, on the Node with this name.
    inCluster: false
    # The pools that the host has or can get. The first pool of the first host is the default.
    pools:
      # Never change it, because every volume's ID contains it.
      - name: tank
        # The default is NAME/csi.
        parent: tank/csi
        # The addresses at which nodes reach the volumes. The default is the host's.
        addresses: [192.0.2.10]
        # The port of the iSCSI portals.
        iscsiPort: 3260
        # The port for NVMe. Pools that share an address need different ports.
        nvmePort: 4420
        # Connect each disk to all addresses at once.
        multipath: false
        # The source of iSCSI passwords: derived, secrets or none.
        chap: derived
        # Classes select pools by these labels.
        labels: {media: ssd}
        # Limits new volumes to the nodes of one zone.
        zone: ""
        # Stops new volumes in the pool.
        cordoned: false
  - name: storage-2
    address: 192.0.2.11
    replicationAddress: 198.51.100.11
    pools:
      # A pool can move to each host that lists its name.
      - name: tank
        parent: big/csi
        # Keeps a standby on this host.
        standbyEvery: 5m
  - name: pair-1
    address: 192.0.2.12
    pools: [{name: safe}]
    # Makes two hosts with the same pools a failover pair (docs/high-availability.md). `tarn ha setup` applies it.
    failover:
      # One empty disk, or pairs of them.
      disks: [/dev/disk/by-id/ata-DISK-1]
      # Your statement that the write caches of the disks survive a power loss.
      protectedCache: false
      # True on both hosts if they reach the disks of an existing pool.
      sharedDisks: false
      # The third vote. Only one of the two hosts needs this and the following settings.
      witness: 192.0.2.14
      # A device, softdog or none.
      watchdog: /dev/watchdog
      # How long a host may be silent.
      timeout: 5s
      # Lets NFS locks survive a failover.
      nfsLocks: true
  - name: pair-2
    address: 192.0.2.13
    pools: [{name: safe}]
    failover: {disks: [/dev/disk/by-id/ata-DISK-2]}

# The key file of tarn-kms.service. Hosts that join get its keys.
kmsKeyFile: /etc/tarn/kms.keys

# On the other machines, `tarn join` sets this to a file with the list and the settings that must match.
sharedSettings: ""
# For a router in a cluster: the Secret that holds the CA.
caSecret: ""
# For a router in a cluster: the service from which pods get their certificates.
keyService:
  # The service account of the pods that may fetch a storage host's certificate.
  hostAccount: tarn-controller
