# The chart's values beside the other drivers. Tarn first has the same iSCSI port as democratic-csi.
controller: {nodeName: storage-1}
nodeNetworks: [192.0.2.0/24]
pools:
- {name: tank, parent: tank/csi, addresses: [192.0.2.10]}
controllerConfig: {importFrom: [tank/k8s, tank/openebs, tank/secret, slow]}
commonParameters: {snapshots: yearly=2}
storageClasses:
- name: tarn-nfs
  parameters: {protocol: nfs, localAccess: "true", mode: "0777", zfs.compression: lz4}
- name: tarn-ext4
  parameters: {protocol: iscsi, csi.storage.k8s.io/fstype: ext4, mode: "0777", zfs.compression: lz4}
- name: tarn-local
  parameters: {protocol: iscsi, csi.storage.k8s.io/fstype: ext4, localAccess: "true"}
