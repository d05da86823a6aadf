# A host in the cluster, a host outside it with a standby, and a failover pair
nodeNetworks: [192.0.2.0/24]
hosts:
- {name: storage-1, address: 192.0.2.10, inCluster: true, pools: [{name: tank}]}
- name: storage-2
  address: 192.0.2.11
  pools:
  - {name: tank, parent: big/csi, standbyEvery: 5m}
  - {name: vault, parent: big/vault, labels: {media: hdd}}
- {name: pair-1, address: 192.0.2.12, pools: [{name: pair}], failover: {disks: [/dev/disk/by-id/a], witness: 192.0.2.14}}
- {name: pair-2, address: 192.0.2.13, pools: [{name: pair}], failover: {disks: [/dev/disk/by-id/b]}}
