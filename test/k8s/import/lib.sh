# The functions that the steps of import.go share. The steps run in the shell of asUser, whose ssh reaches the guest.
# The claims in the namespace shop move to Tarn, those in office stay, those in attic have obstacles, and those in lab meet kills.
# shellcheck shell=bash
here=${BASH_SOURCE[0]%/*}
PATH=$PATH:$here/../../../bin
shop=(files db raw cache queue)

on-host() { ssh storage-1 "$@"; }
field() { kubectl -n "$1" get "$2" -o jsonpath="{$3}"; }

# exits STATUS ARGUMENT... runs the command, and adds its output to the log. said PATTERN matches that output.
exits() {
  local status
  for _ in 1 2 3; do
    status=0
    kubectl-tarn import "${@:2}" >said.txt 2>&1 || status=$?
    { echo "\$ kubectl tarn import ${*:2}"; cat said.txt; } | tee -a ../logs/import.txt >&2
    # The clock of a starved guest is so slow that its heartbeats can miss the plugin's timeout.
    said 'no heartbeat for' || break
  done
  not said 'no heartbeat for' # a lost connection must not count as an expected refusal
  ((status == $1))
}
said() { [[ $(<said.txt) =~ $1 ]]; }

# claim NAMESPACE NAME CLASS [SPEC] prints a claim that belongs to the namespace's ConfigMap.
claim() {
  local mode=ReadWriteOnce
  [ "$3" != zfs-nfs ] || mode=ReadWriteMany
  printf '%s\n' --- "{apiVersion: v1, kind: PersistentVolumeClaim,
    metadata: {namespace: $1, name: $2, labels: {app: $1}, annotations: {example.com/team: sales},
      ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: owner, uid: $(field "$1" configmap/owner .metadata.uid)}]},
    spec: {storageClassName: $3, accessModes: [$mode], resources: {requests: {storage: 64Mi}}, ${4:-}}}"
}
snapshot() {
  printf '%s\n' --- "{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {namespace: $1, name: monday},
    spec: {volumeSnapshotClassName: $3, source: {persistentVolumeClaimName: $2}}}" | apply
  await jsonpath='{.status.readyToUse}=true' -n "$1" volumesnapshot/monday
}
await-bound() { await jsonpath='{.status.phase}=Bound' -n "$1" pvc "${@:2}"; }

# start-pod NAMESPACE SCRIPT CLAIM... starts the pod app. It has the claim raw at /dev/raw, and the others below /data.
start-pod() {
  local name mounts='' devices='' volumes=''
  for name in "${@:3}"; do
    volumes+="{name: $name, persistentVolumeClaim: {claimName: $name}},"
    if [ "$name" = raw ]; then devices='{name: raw, devicePath: /dev/raw}'; else mounts+="{name: $name, mountPath: /data/$name},"; fi
  done
  printf '%s\n' --- "{apiVersion: v1, kind: Pod, metadata: {namespace: $1, name: app},
    spec: {hostNetwork: true, automountServiceAccountToken: false, restartPolicy: Never, terminationGracePeriodSeconds: 1, volumes: [$volumes],
      containers: [{name: main, image: 'busybox:1.37', command: [/sh, -ec, '$2'], volumeMounts: [$mounts], volumeDevices: [$devices]}]}}" | apply
  await condition=Ready -n "$1" pod/app
}
# in-pod NAMESPACE runs the script on the standard input.
in-pod() { command kubectl -n "$1" exec -i app -- /sh -e; }
start-shop() { start-pod shop 'sleep 1d' "${shop[@]}"; }
# stop-pod NAMESPACE waits until only the two volumes of office are in use.
stop-pod() {
  kubectl -n "$1" delete pod app --ignore-not-found --timeout=10m >&2
  eventually prints '^$' kubectl get volumeattachments -o name
  eventually prints '^2$' on-host grep -c globalmount /proc/mounts
  eventually prints '^session[0-9]+$' on-host ls /sys/class/iscsi_session
}

shop-digest() {
  in-pod shop <<'SCRIPT'
md5sum /data/*/*.bin
stat -c '%n %u:%g %a' /data/* /data/*/*.bin
dd if=/dev/raw bs=256k count=4 status=none | md5sum
SCRIPT
}
# shop-writes N adds data to each volume. shop-reads requires the data of all writes.
shop-writes() {
  in-pod shop <<SCRIPT
for volume in /data/*; do dd if=/dev/urandom of=\$volume/$1.bin bs=256k count=1 conv=fsync status=none; done
chown 1000:2000 /data/* /data/*/*.bin
chmod 750 /data/*
dd if=/dev/urandom of=/dev/raw bs=256k seek=$1 count=1 conv=notrunc,fsync status=none
SCRIPT
  shop-digest >shop.digest
}
shop-reads() { shop-digest | diff shop.digest - >&2; }

# The next functions take NAMESPACE CLAIM. They compare with the state that the old drivers have created, in the folder before.
old-volume() { awk -v claim="$1/$2" '$1 == claim { print $2 }' before/claims; }
new-volume() { old-volume "$@" | sed s/^pvc/tarn/; }
old-dataset() { awk -v name="$(old-volume "$@")" '$1 ~ name "$" && $2 == "guid" { print $1 }' before/host; }

# claims prints the name, volume and class of each claim, and then the fields that must never change.
claims() {
  local kept='{.spec.accessModes} {.spec.volumeMode} {.spec.resources} {.status.capacity} {.status.phase} '
  kept+='{.metadata.labels} {.metadata.ownerReferences} {.metadata.annotations.example\.com/team}'
  kubectl get pvc -A -o jsonpath="{range .items[*]}{.metadata.namespace}/{.metadata.name} {.spec.volumeName} {.spec.storageClassName} $kept{'\n'}{end}"
}
volumes() {
  local fields='{.metadata.name} {.status.phase} {.spec.persistentVolumeReclaimPolicy} {.spec.csi} {.metadata.annotations.tarn-csi\.github\.io/import}'
  kubectl get pv -o jsonpath="{range .items[*]}$fields{'\n'}{end}"
}
# host prints the datasets, shares and targets. Each line names its volume. It omits the snapshots that an undo keeps,
# and two default values that ZFS reports as local once they have been set.
host() {
  on-host bash -e <<'SCRIPT' | sed -E '/@(tarn-auto|before-tarn)/d; /\t(canmount\ton|refquota\t0)$/d' | sort
zfs get -Hp -o name,property,value guid
zfs get -Hp -o name,property,value -t filesystem,volume -s local all
cat /var/lib/nfs/etab
cd /sys/kernel/config/target
find iscsi -path '*/np/*' -prune -print -o -path '*/tpgt_1/lun/*' -type l -printf '%h\n'
grep -H . core/*/csi-*/{udev_path,wwn/vpd_unit_serial,attrib/emulate_tpu} iscsi/*:csi-*/tpgt_1/enable | cut -d/ -f2- | sed 's,^iblock_[0-9]*/,,'
SCRIPT
}
# record FOLDER saves the state of the cluster and the host.
record() {
  mkdir -p "$1"
  claims >"$1/claims"
  volumes >"$1/volumes"
  host >"$1/host"
}

# are-unchanged NAMESPACE CLAIM... requires that the old driver has the claims as at first, and that Tarn has left no property or object.
are-unchanged() {
  local name volume file
  await-bound "$@"
  record now
  for name in "${@:2}"; do
    volume=$(old-volume "$1" "$name")
    for file in claims volumes host; do
      grep -F "${volume#pvc-}" "before/$file" >wanted.txt
      grep -F "${volume#pvc-}" "now/$file" | diff wanted.txt - >&2
    done
  done
}
# belongs-to-tarn NAMESPACE CLAIM CLASS reads the folder now. An equal GUID proves that the dataset is no copy.
belongs-to-tarn() {
  local old new
  old=$(old-volume "$@") new=$(new-volume "$@")
  grep -qxF "$1/$2 $new $3 $(grep "^$1/$2 " before/claims | cut -d' ' -f4-)" now/claims
  grep -q "^$new Bound Delete .*\"tank/$new\"" now/volumes
  grep -qxF "tank/csi/$new$(grep -oP "$old\K\tguid.*" before/host)" now/host
}
# are-imported NAMESPACE CLASS CLAIM... also requires the means for an undo, and that the old share or LUN is gone.
are-imported() {
  local name old
  await-bound "$1" "${@:3}"
  record now
  for name in "${@:3}"; do
    old=$(old-volume "$1" "$name")
    belongs-to-tarn "$1" "$name" "$2"
    grep -q "^$old Released Retain " now/volumes
    grep -q "^tank/csi/$(new-volume "$1" "$name")@tarn-import" now/host
    not grep -E "^\S*$old(\s|/udev_path|/tpgt_1/lun)" now/host
  done
}
# are-finished NAMESPACE CLASS CLAIM... requires that nothing of the old driver remains.
are-finished() {
  local name old
  record now
  on-host cat /etc/rtslib-fb-target/saveconfig.json >now/saved-targets
  for name in "${@:3}"; do
    old=$(old-volume "$1" "$name")
    await delete -n openebs "zfsvolume/$old"
    belongs-to-tarn "$1" "$name" "$2"
    not grep -E "^\S*($old|${old#pvc-}@tarn-import)" now/host now/volumes
    not grep -F "$old" now/saved-targets
  done
}
