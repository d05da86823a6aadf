controller: {nodeName: storage-1}
nodeNetworks: [192.0.2.0/24]
pools: [{name: tank, parent: tank/csi, addresses: [192.0.2.10]}]
# A write to a revoked disk fails only after this time.
nodeConfig: {iscsiOutage: 30s}
kmsProvider: {enabled: true}
storageClasses:
- {name: files, parameters: {protocol: nfs, rebind: true}}
- {name: disks, parameters: {protocol: iscsi, rebind: true, encryption: "on", relock: onUnpublish}}
- {name: plain, parameters: {protocol: nfs, backup: none}}
- {name: thick, volumeBindingMode: WaitForFirstConsumer, parameters: {protocol: nfs, rebind: true, thin: false, backup: none}}
