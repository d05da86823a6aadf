# The steps of local.go. They run in the shell of asUser, whose ssh reaches the guests.
# On each node, the file /run/journal/WRITER lists the records that the volume has acknowledged there.
# shellcheck shell=bash
objects=$(dirname -- "${BASH_SOURCE[0]}")/objects
databases=(dataset ext4)
writers=("${databases[@]}" raw)
pods=(pod/{dataset,ext4,raw}-0)

volume-of() { kubectl get pvc "data-$1-0" -o jsonpath='{.spec.volumeName}'; }
pod-field() { kubectl get pod "$1-0" -o jsonpath="{$2}"; }
signal-kubelet() { ssh storage-1 kill -s "$1" "$(ssh storage-1 cat /run/kubelet.pid)"; }
# in-controller needs no kubelet, unlike `kubectl exec`.
in-controller() {
  local id
  id=$(kubectl -n tarn get pod tarn-controller-0 -o jsonpath='{.status.containerStatuses[?(@.name=="tarn")].containerID}')
  ssh storage-1 ctr -n k8s.io tasks exec --exec-id "test-$RANDOM" "${id#*//}" /tarn "$@"
}

create-journals() {
  ssh "$1" install -d /run/journal
  ssh "$1" touch "${writers[@]/#//run/journal/}"
  ssh "$1" chmod 666 "${writers[@]/#//run/journal/}"
}
# journal NODE WRITER prints the records.
journal() { ssh "$1" cat "/run/journal/$2" | sed '/^$/d'; }
has-more-than() { (($(journal "$2" "$3" | wc -l) > $1)); }
# write-on NODE waits for new records of each writer.
write-on() {
  local writer count
  for writer in "${writers[@]}"; do
    count=$(journal "$1" "$writer" | wc -l)
    eventually has-more-than $((count + 1)) "$1" "$writer"
  done
}
# run-on NODE also requires that no writer has failed.
run-on() {
  eventually kubectl get "${pods[@]}" >&2
  await condition=Ready "${pods[@]}"
  write-on "$1"
  prints '^0( 0)+$' kubectl get "${pods[@]}" -o jsonpath='{.items[*].status.containerStatuses[*].restartCount}'
}
stored() {
  case $1 in
    raw) kubectl exec raw-0 -- /dd if=/dev/data iflag=direct bs=1M count=2 status=none | tr -d '\0' ;;
    *) kubectl exec "$1-0" -- psql -Atc 'select id from records' ;;
  esac
}
have-every-record() {
  local writer
  for writer in "${writers[@]}"; do
    { journal storage-1 "$writer" && journal storage-2 "$writer"; } | sort >acknowledged
    stored "$writer" | sort >found
    prints '^$' comm -23 acknowledged found
    printf '%s: %d  ' "$writer" "$(wc -l <acknowledged)"
  done
}

# use WAY TYPE DEVICE compares Tarn's report with the pods' mounts. Each mount must be the subPath, and belong to the fsGroup.
use() {
  prints "(\"way\": *\"$1\".*){3}" in-controller volumes --json
  prints "/database.* - $2 | - $2 .*/database" kubectl exec dataset-0 -- grep ' /data ' /proc/self/mountinfo
  prints "/database.* - ext4 $3" kubectl exec ext4-0 -- grep ' /data ' /proc/self/mountinfo
  for writer in "${databases[@]}"; do prints '^2000 2770$' kubectl exec "$writer-0" -- stat -c '%g %a' /data; done
}
use-the-network() { use network nfs4 /dev/; }
use-local-access() {
  use local zfs /dev/zd
  prints '^$' ssh storage-1 find /sys/class -maxdepth 2 -path '*/iscsi_session/*'
}
# move FROM TO replaces the pods.
move() {
  kubectl cordon "$1"
  kubectl uncordon "$2"
  kubectl delete --timeout=10m "${pods[@]}"
  run-on "$2"
}

the-writers-start-on-the-storage-host() {
  create-journals storage-1
  sed 's/WRITER/dataset/; s/CLASS/tarn-nfs/' "$objects/database.yaml" | apply
  sed 's/WRITER/ext4/; s/CLASS/tarn-ext4/' "$objects/database.yaml" | apply
  apply <"$objects/raw-writer.yaml"
  run-on storage-1
  use-local-access
}

they-move-to-the-second-node() {
  create-journals storage-2
  move storage-1 storage-2
  use-the-network
  have-every-record
}

they-return-to-the-storage-host() {
  move storage-2 storage-1
  use-local-access
  have-every-record
}

# This follows "Expand a disk" in docs/local-access.md.
a-disk-grows-while-its-pod-is-stopped() {
  kubectl patch pvc data-ext4-0 -p 'spec: {resources: {requests: {storage: 512Mi}}}' >&2
  if [[ $(ssh storage-1 uname -r) = 6.1.* ]]; then
    eventually prints 'stop its pods until it has grown' kubectl describe pvc data-ext4-0
  fi
  kubectl scale statefulset ext4 --replicas 0 >&2
  await delete pod/ext4-0
  await jsonpath='{.spec.capacity.storage}=512Mi' "pv/$(volume-of ext4)"
  kubectl scale statefulset ext4 --replicas 1 >&2
  run-on storage-1
  await jsonpath='{.status.capacity.storage}=512Mi' pvc/data-ext4-0
  have-every-record
}

both-services-restart-under-them() {
  local services=(-n tarn pods --field-selector spec.nodeName=storage-1)
  kubectl delete --timeout=10m "${services[@]}" >&2
  eventually prints '^True True$' kubectl get "${services[@]}" -o jsonpath='{.items[*].status.conditions[?(@.type=="Ready")].status}'
  run-on storage-1
  use-local-access
}

# is-healthy SOCKET METHOD REQUEST calls a service on the storage host.
is-healthy() {
  local answer
  answer=$(ssh storage-1 ../../csi-call --endpoint "unix://$1" "csi.v1.$2" "$3")
  [[ $answer = *tank/pvc-* && $answer != *reason* ]]
}

the-volumes-are-healthy() {
  local kubelet=/var/lib/kubelet
  for writer in "${writers[@]}"; do
    volume=$(volume-of "$writer")
    uid=$(pod-field "$writer" .metadata.uid)
    path=$kubelet/pods/$uid/volumes/kubernetes.io~csi/$volume/mount
    [ "$writer" != raw ] || path=$kubelet/plugins/kubernetes.io/csi/volumeDevices/publish/$volume/$uid
    is-healthy /run/tarn/csi.sock Controller/ControllerGetVolumeHealth "{\"volume_id\": \"tank/$volume\"}"
    is-healthy $kubelet/plugins/io.github.tarn-csi/csi.sock Node/NodeGetVolumeHealth "{\"volume_id\": \"tank/$volume\", \"volume_publish_path\": \"$path\"}"
  done
}

the-kubelet-of-the-storage-host-freezes() {
  for writer in "${writers[@]}"; do
    pod-field "$writer" .metadata.uid >"$writer.uid"
    journal storage-2 "$writer" >"$writer.before"
  done
  kubectl uncordon storage-2
  signal-kubelet STOP
  # The controller-manager would set this status only after its long grace period.
  kubectl patch node storage-1 --subresource=status -p '{"status": {"conditions": [{"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}]}}'
  kubectl taint node storage-1 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute
}

# refusal WRITER FIELD prints a field of the last failure to unpublish its volume.
refusal() { kubectl get volumeattachments -o jsonpath="{.items[?(@.spec.source.persistentVolumeName==\"$(volume-of "$1")\")].status.detachError.$2}"; }
is-refused-after() { local last && last=$(refusal "$1" time) && [[ $last > $2 ]]; }

no-second-writer-starts() {
  for writer in "${writers[@]}"; do
    eventually prints storage-2 pod-field "$writer" .spec.nodeName
    eventually prints "still in use on the storage host.*($writer-0|$(<"$writer.uid"))" refusal "$writer" message
  done
  # One attempt could have met the raw writer with its device open.
  for _ in 1 2 3; do eventually is-refused-after raw "$(refusal raw time)"; done
  write-on storage-1
  for writer in "${writers[@]}"; do
    prints '^Pending$' pod-field "$writer" .status.phase
    journal storage-2 "$writer" | cmp "$writer.before" -
  done
  refusal raw message
}

cgroup-of() { echo "/sys/fs/cgroup/kubepods/besteffort/pod$(<"$1.uid")"; }

the-databases-are-killed() {
  for writer in "${databases[@]}"; do ssh storage-1 tee "$(cgroup-of "$writer")/cgroup.kill" <<<1 >&2; done
}

the-raw-writer-is-unpublished-by-force() {
  in-controller unpublish --force "tank/$(volume-of raw)" storage-1
  journal storage-1 raw >raw.last
}

the-second-writers-have-every-record() {
  run-on storage-2
  use-the-network
  journal storage-1 raw | cmp raw.last -
  have-every-record
}

the-kubelet-thaws-and-cleans-up() {
  signal-kubelet CONT
  eventually prints '^$' ssh storage-1 awk '/kubernetes.io.csi|volume-subpaths/' /proc/mounts
  eventually prints '^$' ssh storage-1 losetup --all
  for writer in "${writers[@]}"; do eventually ssh storage-1 test ! -e "/var/lib/kubelet/pods/$(<"$writer.uid")"; done
  eventually prints '^$' kubectl get node storage-1 -o jsonpath='{.status.volumesInUse}'
  run-on storage-2
  have-every-record
}

the-claims-are-deleted() {
  kubectl delete statefulsets,pvc --all --timeout=10m >&2
  eventually prints '^$' kubectl get pv -o name
  in-controller trash empty --yes >&2
  eventually prints '^tank/csi([[:space:]]tank/csi/[.][a-z]+)*$' ssh storage-1 zfs list -H -r -o name tank/csi
}
