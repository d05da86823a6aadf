# The chart's values for Kubernetes' External Storage suite. They enable each feature that the suite can test.
controller: {nodeName: storage-1}
nodeNetworks: [192.0.2.0/24]
pools:
- {name: tank, parent: tank/csi, addresses: [192.0.2.10]}
ephemeral: {pool: tank}
csiDriver: {storageCapacity: true}
controllerConfig:
  topology: {topology.tarn-csi.github.io/zone: z1}
nodeConfig:
  topology: {topology.tarn-csi.github.io/zone: z1}
  maxVolumesPerNode: 100
