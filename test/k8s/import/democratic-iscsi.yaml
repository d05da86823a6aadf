# Without sshConnection, democratic-csi runs its commands on its own machine.
driver: zfs-generic-iscsi
zfs: {datasetParentName: tank/k8s, detachedSnapshotsDatasetParentName: tank/detached, zvolEnableReservation: false}
iscsi:
  targetPortal: 192.0.2.10:3260
  namePrefix: csi-
  shareStrategy: targetCli
  shareStrategyTargetCli:
    basename: iqn.2003-01.org.example
    tpg: {attributes: {authentication: 0, generate_node_acls: 1, cache_dynamic_acls: 1, demo_mode_write_protect: 0}}
    # This differs from the kernel's default, so an undo must restore it.
    block: {attributes: {emulate_tpu: 1}}
