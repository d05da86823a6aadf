# The steps in which something prevents an import.
# shellcheck shell=bash source=test/k8s/import/lib.sh
. "${BASH_SOURCE[0]%/*}/lib.sh"

a-pod-and-the-port-are-in-the-way() {
  exits 1 -n shop --from-class zfs-iscsi --storage-class tarn-ext4 --dry-run
  said "$(old-dataset shop db)"
  said 'pod.* \S*app'
  said 3260
  exits 1 -n shop files cache --storage-class tarn-nfs
  said 'pod.* \S*app'
  shop-reads
  stop-pod shop
  exits 1 -n shop db --storage-class tarn-ext4
  said iscsiPort
  are-unchanged shop "${shop[@]}"
}

give-Tarn-another-port() {
  helm upgrade tarn ./tarn-*.tgz --namespace tarn --wait --timeout 15m --values "$here/values.yaml" --set 'pools[0].iscsiPort=3261' >&2
  exits 0 -n shop --from-class zfs-iscsi --storage-class tarn-ext4 --dry-run
  are-unchanged shop db raw
}

obstacles-change-nothing() {
  exits 1 -n attic --storage-class tarn-nfs --dry-run
  said 'archive: .*ZFS pool.*diary: .*importFrom.*ledger: .*encryption root.*photos: .*monday'
  exits 1 -n attic builds --storage-class tarn-ext4
  said 'type ext2'
  are-unchanged attic archive builds diary ledger payroll photos restored
}

# payroll has its own key, whereas ledger depends on the key of its parent.
a-clone-passes-the-claims-with-obstacles() {
  exits 1 -n attic ledger payroll restored --storage-class tarn-nfs
  are-unchanged attic ledger
  are-imported attic tarn-nfs restored payroll
  prints '^monday$' field attic pvc/restored .spec.dataSource.name
  exits 0 -n attic photos --storage-class tarn-nfs --leave-snapshots
  are-imported attic tarn-nfs photos
  grep -q "^tank/csi/$(new-volume attic photos)@snapshot-" now/host
}
