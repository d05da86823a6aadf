# Describes Tarn's NFS volumes to Kubernetes' External Storage suite. See driverDefinition in its test/e2e/storage/external.
StorageClass: {FromExistingClassName: tarn-nfs}
SnapshotClass: {FromExistingClassName: tarn}
GroupSnapshotClass: {FromName: true}
VolumeAttributesClass: {FromExistingClassName: tarn-zstd}
InlineVolumes:
- Attributes: {protocol: nfs, size: 64Mi}
DriverInfo:
  Name: io.github.tarn-csi
  MaxFileSize: 104857600
  SupportedSizeRange: {Min: 320Mi}
  TopologyKeys: [topology.tarn-csi.github.io/zone]
  # The suite expects each option in the pod's mount, which has none of NFS with local access.
  SupportedMountOption: {noatime: {}}
  Capabilities:
    # The chart's fsGroupPolicy excludes NFS, and a node has nothing to expand.
    block: false
    fsGroup: false
    nodeExpansion: false
    capacity: true
    capReadOnlyMany: true
    controllerExpansion: true
    exec: true
    groupSnapshot: true
    multiplePVsSameID: true
    multipods: true
    offlineExpansion: true
    onlineExpansion: true
    persistence: true
    pvcDataSource: true
    readWriteOncePod: true
    RWX: true
    snapshotDataSource: true
    topology: true
    volumeLimits: true
# The nodes are emulated, and several specs run at once.
Timeouts:
  ClaimBound: 15m
  ClaimProvision: 15m
  ClaimProvisionShort: 5m
  DataSourceProvision: 15m
  PodDelete: 15m
  PodStart: 15m
  PVBound: 15m
  PVCreate: 15m
  PVDelete: 15m
  PVReclaim: 15m
  SnapshotCreate: 15m
  SnapshotDelete: 15m
