# Without sshConnection, democratic-csi runs its commands on its own machine.
driver: zfs-generic-nfs
zfs: {datasetParentName: tank/k8s, detachedSnapshotsDatasetParentName: tank/detached, datasetEnableQuotas: true, datasetPermissionsMode: "0777"}
nfs:
  shareHost: 192.0.2.10
  shareStrategy: setDatasetProperties
  shareStrategySetDatasetProperties: {properties: {sharenfs: "rw=@192.0.2.0/24,no_root_squash"}}
