# The steps that move the claims of the namespace shop between the drivers.
# shellcheck shell=bash source=test/k8s/import/lib.sh
. "${BASH_SOURCE[0]%/*}/lib.sh"

# mounts CLAIM SOURCE TYPE matches a mount of the pod.
mounts() { in-pod shop <<<"grep -E '^$2 /data/$1 $3 ' /proc/mounts" >&2; }

import-five-claims() {
  exits 0 -n shop files cache --storage-class tarn-nfs
  said 'cache: note: it loses its node affinity.*files: edit: set storageClassName to tarn-nfs'
  exits 0 -n shop --from-class zfs-iscsi --storage-class tarn-ext4
  exits 0 -n shop queue --storage-class tarn-local
  are-imported shop tarn-nfs files cache
  are-imported shop tarn-ext4 db raw
  are-imported shop tarn-local queue
  are-unchanged office files db
}

a-pod-finds-its-data-with-Tarn() {
  start-shop
  shop-reads
  shop-writes 2
  mounts files '.*/tarn-.*' nfs4
  mounts cache 'tank/csi/tarn-.*' zfs
  mounts queue '/dev/zd.*' ext4
  prints ':3261.*:3261' on-host iscsiadm -m session
  for name in "${shop[@]}"; do eventually prints @tarn-auto on-host zfs list -t snapshot "tank/csi/$(new-volume shop "$name")"; done
  exits 1 -n shop files --undo
  said 'pod.* \S*app'
  stop-pod shop
}

undo-the-imports() {
  exits 0 -n shop --undo
  for name in "${shop[@]}"; do prints '^Retain$' field shop "pv/$(old-volume shop "$name")" .spec.persistentVolumeReclaimPolicy; done
  grep -oP 'kubectl patch pv [^`]+' said.txt | bash -e >&2
  are-unchanged shop "${shop[@]}"
  prints @before-tarn on-host zfs list -t snapshot "$(old-dataset shop db)"
  prints "/dev/zvol/$(old-dataset shop db)" on-host cat /etc/rtslib-fb-target/saveconfig.json
}

the-old-drivers-serve-the-newer-data() {
  start-shop
  shop-reads
  shop-writes 3
  mounts files '192.0.2.10:/tank/k8s/pvc-.*' nfs4
  mounts cache 'tank/openebs/pvc-.*' zfs
  prints ':3260.*:3260.*:3260' on-host iscsiadm -m session
  stop-pod shop
}

a-VolumeSnapshot-or-a-clone-prevents-the-undo() {
  snapshot shop files tarn
  exits 1 -n shop files --undo
  said '[sS]napshot'
  claim shop twin tarn-nfs 'dataSource: {kind: PersistentVolumeClaim, name: cache}' | apply
  await-bound shop twin
  exits 1 -n shop cache --undo
  said clone
  are-imported shop tarn-nfs files cache
}

# The pod runs meanwhile, because a user finishes only after the workload has proved itself.
finish-the-imports() {
  start-shop
  exits 0 -n shop --finish
  exits 1 -n shop db --undo
  are-finished shop tarn-nfs files cache
  are-finished shop tarn-ext4 db raw
  are-finished shop tarn-local queue
  shop-reads
}

a-claim-grows-beyond-its-old-quota() {
  grep -qP "^$(old-dataset shop cache)\tquota\t$((64 << 20))$" before/host
  for name in cache db; do kubectl -n shop patch pvc "$name" -p '{"spec": {"resources": {"requests": {"storage": "128Mi"}}}}' >&2; done
  stop-pod shop # on Debian 12, a local disk grows only while it is detached
  await jsonpath='{.spec.capacity.storage}=128Mi' "pv/$(new-volume shop db)"
  start-shop
  await jsonpath='{.status.capacity.storage}=128Mi' -n shop pvc cache db
  in-pod shop <<<'dd if=/dev/urandom of=/data/cache/large bs=1M count=80 conv=fsync status=none'
  shop-reads
  stop-pod shop
}

# Each record is the guest's uptime. A removed share or target would end the pod, or stall it.
the-other-claims-were-served-throughout() {
  are-unchanged office files db
  kubectl -n office logs app >acknowledged
  on-host cut -d' ' -f1 /proc/uptime >uptime
  for name in files db; do
    in-pod office <<<"dd if=/data/$name/records iflag=direct bs=1M status=none" >found
    cmp -n "$(wc -c <acknowledged)" acknowledged found
  done
  awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 }
    END { printf "%d records, at most %d s apart\n", NR - 1, most; exit NR < 10 || most > 60 }' acknowledged uptime
}
