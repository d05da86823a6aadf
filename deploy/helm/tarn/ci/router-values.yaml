# deploy/kubernetes/overlays/combined with components/router
pools:
- {name: tank, parent: tank/csi, addresses: [192.0.2.10]}
nodeNetworks: [192.0.2.0/24]
router:
  enabled: true
  pools:
  - {name: tank, hosts: [192.0.2.10]}
csiDriver: {storageCapacity: true}
