# The first of several storage hosts without Kubernetes (docs/machines.md). It creates the CA, and the other
# machines join by token. In a cluster, give the same list to the chart instead.
mode: controller
# The entry of this host. The default is the machine's name.
hostName: storage-1

hosts:
  - name: storage-1
    address: 192.0.2.10
    # The address for copies of a pool. The default is `address`.
    replicationAddress: 198.51.100.10
    directoryPort: 9806
    routerPort: 9802
    # True if the controller runs in a pod, on the Node with this name.
    inCluster: false
    pools:
      - name: tank
        # The default is NAME/csi.
        parent: tank/csi
        # The addresses at which nodes reach the volumes. The default is the host's.
        addresses: [192.0.2.10]
        iscsiPort: 3260
        chap: derived
        # A router chooses pools by their labels and zone, and puts no new volume into a cordoned pool.
        labels: {media: ssd}
        zone: ""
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
    # Makes two hosts with the same pools a failover pair (docs/high-availability.md). The join writes ha.yaml.
    failover:
      disks: [/dev/disk/by-id/ata-DISK-1]
      protectedCache: false
      sharedDisks: false
      # Only one of the two hosts needs the following settings.
      witness: 192.0.2.14
      watchdog: /dev/watchdog
      timeout: 5s
      nfsLocks: true
  - name: pair-2
    address: 192.0.2.13
    pools: [{name: safe}]
    failover: {disks: [/dev/disk/by-id/ata-DISK-2]}

# Also accept the certificates in directory.certDir, if it has any. Turn this off once all machines have joined.
sharedCertificates: false
# The key file of tarn-kms.service. Hosts that join get its keys.
kmsKeyFile: /etc/tarn/kms.keys

# On the other machines, `tarn join` sets this to a file with the list and the settings that must match.
sharedSettings: ""
# For a router in a cluster: the Secret that holds the CA.
caSecret: ""
keyService:
  # The service account of the pods that may fetch a storage host's certificate.
  hostAccount: tarn-controller
