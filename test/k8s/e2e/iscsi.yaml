# Describes Tarn's iSCSI volumes to Kubernetes' External Storage suite. See driverDefinition in its test/e2e/storage/external.
StorageClass: {FromExistingClassName: tarn-ext4}
SnapshotClass: {FromExistingClassName: tarn}
GroupSnapshotClass: {FromName: true}
VolumeAttributesClass: {FromExistingClassName: tarn-zstd}
InlineVolumes:
- Attributes: {protocol: iscsi, size: 64Mi}
DriverInfo:
  Name: io.github.tarn-csi
  MaxFileSize: 104857600
  SupportedSizeRange: {Min: 320Mi}
  TopologyKeys: [topology.tarn-csi.github.io/zone]
  SupportedFsType: {"": {}, ext3: {}, ext4: {}, xfs: {}}
  SupportedMountOption: {noatime: {}}
  Capabilities:
    block: true
    fsGroup: true
    nodeExpansion: true
    seLinuxMount: true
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
