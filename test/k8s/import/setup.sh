# The steps that build a cluster with democratic-csi, zfs-localpv and Tarn.
# shellcheck shell=bash source=test/k8s/import/lib.sh
. "${BASH_SOURCE[0]%/*}/lib.sh"
localpv=zfs.csi.openebs.io
drivers=(org.democratic-csi.{nfs,iscsi} "$localpv")

# class NAME DRIVER PARAMETERS [MOUNT-OPTIONS]
class() {
  printf '%s\n' --- "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: $1}, provisioner: $2, parameters: {$3}, mountOptions: [${4:-}]}"
}

the-other-drivers-start() {
  kubectl create namespace openebs
  kubectl create -f "$ZFS_LOCALPV/deploy/yamls"
  kubectl -n openebs create serviceaccount drivers
  kubectl create clusterrolebinding other-drivers --clusterrole cluster-admin --serviceaccount openebs:drivers
  printf -- '---\n{apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: %s}, spec: {attachRequired: false}}\n' "${drivers[@]}" | apply
  mkdir ../others
  kubectl -n openebs create token drivers --duration 24h >../others/token
  cp ../apiserver/apiserver.crt ../others/ca.crt
  cp -RH "$DEMOCRATIC_CSI" ../others/democratic-csi
  cp "$ZFS_LOCALPV/zfs-driver" "$TARN_OTHER_TOOLS/tools.tar" ../../registrar "$here"/democratic-*.yaml ../others
  on-host bash -e <<'SCRIPT'
for parent in k8s openebs private; do zfs create "tank/$parent"; done
truncate -s 256M /var/tmp/slow
zpool create slow /var/tmp/slow
head -c 32 /dev/urandom >/run/volume.key
zfs create -o encryption=on -o keyformat=raw -o keylocation=file:///run/volume.key tank/secret
SCRIPT
  on-host "$here/../../../hack/k8s/other-drivers" "/mnt/$(basename "$(dirname "$(type -P kubectl)")")" /mnt/run
  for driver in "${drivers[@]}"; do eventually prints "$driver" field default csinode/storage-1 '.spec.drivers[*].name'; done
  # The version in package.json is outdated in some releases.
  echo "democratic-csi $(sed -n '1s/^# //p' "$DEMOCRATIC_CSI"/CHANGELOG.*), zfs-localpv $(sed -n 's/.*Driver Version :- \(\S*\).*/\1/p' ../logs/localpv-agent.log)"
}

they-create-volumes() {
  for namespace in shop office attic lab; do
    printf '%s\n' --- "{apiVersion: v1, kind: Namespace, metadata: {name: $namespace}}" \
      --- "{apiVersion: v1, kind: ConfigMap, metadata: {namespace: $namespace, name: owner}}"
  done | apply
  {
    class zfs-nfs org.democratic-csi.nfs 'fsType: nfs' 'noatime, nfsvers=4'
    class zfs-iscsi org.democratic-csi.iscsi 'fsType: ext4'
    class openebs-dataset $localpv 'poolname: tank/openebs, fstype: zfs, recordsize: 16k, compression: "off"'
    class openebs-zvol $localpv 'poolname: tank/openebs, fstype: ext4'
    class openebs-ext2 $localpv 'poolname: tank/openebs, fstype: ext2'
    class openebs-slow $localpv 'poolname: slow, fstype: zfs'
    class openebs-private $localpv 'poolname: tank/private, fstype: zfs'
    class openebs-secret $localpv 'poolname: tank/secret, fstype: zfs'
    class openebs-encrypted $localpv 'poolname: tank/openebs, fstype: zfs, encryption: "on", keyformat: raw, keylocation: "file:///run/volume.key"'
    printf '%s\n' --- '{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshotClass, metadata: {name: zfs-nfs},
      driver: org.democratic-csi.nfs, deletionPolicy: Delete}'
    for namespace in shop office lab; do
      claim "$namespace" files zfs-nfs
      claim "$namespace" db zfs-iscsi
    done
    claim shop raw zfs-iscsi 'volumeMode: Block'
    claim shop cache openebs-dataset
    claim shop queue openebs-zvol
    claim lab queue openebs-zvol
    claim attic photos zfs-nfs
    claim attic builds openebs-ext2
    claim attic archive openebs-slow
    claim attic diary openebs-private
    claim attic ledger openebs-secret
    claim attic payroll openebs-encrypted
  } | apply
  await-bound attic photos
  snapshot attic photos zfs-nfs
  claim attic restored zfs-nfs 'dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: monday}' | apply
  await jsonpath='{.status.phase}=Bound' pvc --all -A
  echo "$(claims | wc -l) claims"
}

pods-write-to-them() {
  # This pod ends at its first failed write.
  # shellcheck disable=SC2016 # the pod's shell expands it
  start-pod office 'while sleep 3; do read -r now _ </proc/uptime; for v in /data/*; do echo $now >>$v/records; done; sync /data/*/records; echo $now; done' files db
  start-pod lab 'sleep 1d' files db queue
  in-pod lab <<'SCRIPT'
for volume in /data/*; do echo precious >$volume/note; done
SCRIPT
  stop-pod lab
  start-shop
  shop-writes 1
  record before
  on-host mkfs.ext2 -q "/dev/zvol/$(old-dataset attic builds)" # saves the start of another pod
}

install-Tarn-beside-them() {
  helm upgrade --install tarn ./tarn-*.tgz --namespace tarn --create-namespace --wait --timeout 15m --values "$here/values.yaml" >&2
}
