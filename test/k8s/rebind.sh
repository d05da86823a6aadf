# The steps of rebind.go that an administrator could type. They run in the shell of asUser, whose ssh reaches the guest.
# The file CLAIM.want in the working directory holds every line that a write to the claim has acknowledged.
# shellcheck shell=bash
objects=$(dirname -- "${BASH_SOURCE[0]}")/objects
declare -A workloads=(["data-db-0"]=statefulset/db ["uploads"]=deployment/web)
claims=("${!workloads[@]}")
PATH=$PATH:$objects/../../../bin
further=(diary ledger)
passphrase='correct horse battery'
append=(oflag=append 'conv=notrunc,fsync' status=none)

in-controller() { command kubectl -n tarn exec tarn-controller-0 -c tarn -- /tarn "$@"; }
pipe-into-controller() { command kubectl -n tarn exec -i tarn-controller-0 -c tarn -- /tarn "$@"; }
in-pod-of() { command kubectl -n shop exec -i "${workloads[$1]}" -- "${@:2}"; }
in-old-cluster() { kubectl --kubeconfig ../old-admin.kubeconfig "$@"; }
volume-of() { kubectl -n shop get pvc "$1" -o jsonpath='{.spec.volumeName}'; }
datasets() { ssh storage-1 zfs list -H -o name,guid -d 1 tank/csi | sed -n '\,^tank/csi/[^.],p'; }
pods-run() { await 'jsonpath={.status.readyReplicas}=1' -n shop "${workloads[@]}"; }
# events CLAIM TYPE REASON prints messages.
events() { kubectl get events -A --field-selector "involvedObject.name=$1,type=$2,reason=$3" -o jsonpath='{range .items[*]}{.message}{"\n"}{end}'; }
# claim NAME CLASS [ANNOTATION] creates a claim in the default namespace.
claim() {
  printf '%s\n' --- "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: $1, annotations: {${3:-}}},
    spec: {storageClassName: $2, accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}" | apply
}
# property NAME PROPERTY waits for such a claim, and prints a property of its dataset.
property() {
  await 'jsonpath={.status.phase}=Bound' "pvc/$1"
  ssh storage-1 zfs get -H -o value "$2" "tank/csi/$(kubectl get pvc "$1" -o jsonpath='{.spec.volumeName}')"
}
# binds takes the arguments of claim, and prints the GUID of its dataset.
binds() {
  claim "$@"
  property "$1" guid
}

# has-data reads without the node's cache.
has-data() { for claim in "${claims[@]}"; do in-pod-of "$claim" /dd if=/data/file iflag=direct bs=1M count=1 status=none | diff "$claim.want" -; done; }
is-back() {
  pods-run
  has-data
  for claim in "${claims[@]}"; do eventually prints "$1" events "$claim" Normal Rebound; done
  events uploads Normal Rebound
}
# waits CLAIM PATTERN expects the cause in an event, while both claims and both pods are pending.
waits() {
  eventually prints "$2" events "$1" Warning ProvisioningFailed
  prints '^Pending Pending Pending Pending$' kubectl -n shop get pvc,pods -o jsonpath='{.items[*].status.phase}'
  events "$1" Warning ProvisioningFailed | grep -E "$2"
}

import-the-image() { ssh storage-1 ctr -n k8s.io images import - <tarn-1.0.0.oci.tar >&2; }

install-the-chart() {
  kubectl create namespace tarn >&2
  kubectl -n tarn create secret generic offsite --from-env-file=offsite.env >&2
  helm install tarn ./tarn-*.tgz --namespace tarn -f backup-values.yaml -f "$objects/rebind-values.yaml" "$@" >&2
}
install-the-chart-with-storage-capacity() { install-the-chart --set csiDriver.storageCapacity=true; }

create-the-keys-and-the-repository() {
  mkdir -p ~/tarn-keys
  tarn kms rotate --key-file ~/tarn-keys/kms.keys >&2
  kubectl -n tarn create secret generic tarn-kms-keys --from-file ~/tarn-keys/kms.keys >&2
  await create -n tarn secret/tarn-master-key
  kubectl -n tarn get secret tarn-master-key -o go-template='{{index .data "master.key" | base64decode}}' >~/tarn-keys/master.key
  await condition=Ready -n tarn pod/tarn-controller-0
  in-controller backup init >&2
}

apply-the-manifests() { apply <"$objects/shop.yaml"; }
delete-the-namespace() { kubectl delete namespace shop --timeout=10m >&2; }

the-pods-write() {
  pods-run
  for claim in "${claims[@]}"; do
    echo "$claim $EPOCHREALTIME" | tee -a "$claim.want" | in-pod-of "$claim" /dd of=/data/file "${append[@]}"
  done
  has-data
}

# The next write expects an empty file.
the-replica-has-a-new-volume() {
  eventually prints . events data-db-0 Warning EarlierVolume
  await condition=Ready -n shop pod/db-0
  : >data-db-0.want
  eventually prints '^$' kubectl -n tarn get leases --selector tarn-csi.github.io/next-claim -o name
  events data-db-0 Warning EarlierVolume
}

large-guid() { ssh storage-1 zfs get -H -o value guid "tank/csi/$(kubectl get pvc large -o jsonpath='{.spec.volumeName}')"; }
large-does-not-fit() {
  local most
  most=$(kubectl -n tarn get csistoragecapacities -o jsonpath='{.items[?(@.storageClassName=="thick")].maximumVolumeSize}')
  [ -n "$most" ] && (($(numfmt --from=auto "$most") < 20 << 30))
}

# The retained volume reserves more than half of the pool.
a-large-claim-returns-to-a-full-pool() {
  apply <"$objects/large.yaml"
  await condition=Ready pod/large
  large-guid >large.guid
  volume=$(kubectl get pvc large -o jsonpath='{.spec.volumeName}')
  kubectl patch pv "$volume" -p '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}' >&2
  kubectl delete -f "$objects/large.yaml" --timeout=10m >&2
  eventually prints '^$' kubectl get volumeattachments -o jsonpath="{.items[?(@.spec.source.persistentVolumeName==\"$volume\")].metadata.name}"
  kubectl delete pv "$volume" --timeout=10m >&2
  eventually large-does-not-fit
  apply <"$objects/large.yaml"
  eventually prints 'did not have enough free storage' kubectl get pod large -o jsonpath='{.status.conditions[*].message}'
}

the-large-claim-has-its-volume() {
  await condition=Ready pod/large
  large-guid | diff large.guid -
  volume=$(kubectl get pvc large -o jsonpath='{.spec.volumeName}')
  kubectl delete -f "$objects/large.yaml" --timeout=10m >&2
  eventually prints '^$' kubectl get pv "$volume" --ignore-not-found -o name
}

the-data-is-back-from-the-trash() { is-back 'from the trash'; }
the-data-is-back-from-the-pool() { is-back 'from the pool'; }
the-data-is-back-from-the-backups() { is-back 'from its backup'; }

retain-the-volumes() {
  for claim in "${claims[@]}"; do
    volume-of "$claim" >"$claim.volume"
    kubectl patch pv "$(<"$claim.volume")" -p '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}' >&2
  done
}

the-events-name-the-released-volumes() { for claim in "${claims[@]}"; do waits "$claim" "kubectl delete pv $(<"$claim.volume")"; done; }
delete-these-volumes() { for claim in "${claims[@]}"; do kubectl delete pv "$(<"$claim.volume")" --timeout=10m >&2; done; }

the-annotation-gives-an-empty-volume() {
  first=$(binds scratch files)
  property scratch tarn:uuid >scratch.uuid
  kubectl delete pvc scratch >&2
  second=$(binds scratch files 'tarn-csi.github.io/rebind: empty')
  [ "$first" != "$second" ]
  prints '^$' events scratch Normal Rebound
}

the-next-claim-gets-the-chosen-volume() {
  prints "$(<scratch.uuid)" events scratch Warning EarlierVolume
  kubectl delete pvc scratch >&2
  claim scratch files
  property scratch tarn:uuid | diff scratch.uuid -
}

# The user resets a claim, and then goes back to its retained volume without a rebind.
a-volume-that-is-bound-by-hand-is-chosen-with-its-first-pod() {
  claim cellar files
  first=$(property cellar tarn:uuid) volume=$(kubectl get pvc cellar -o jsonpath='{.spec.volumeName}')
  kubectl patch pv "$volume" -p '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}' >&2
  kubectl delete pvc cellar >&2
  claim cellar files 'tarn-csi.github.io/rebind: empty'
  second=$(property cellar tarn:uuid) empty=$(kubectl get pvc cellar -o jsonpath='{.spec.volumeName}')
  prints "Excluded: +$first" in-controller describe default/cellar --decision
  kubectl delete pvc cellar >&2
  # A publication misses a volume that is just moving to the trash, and the two then stay rivals.
  eventually prints '^$' kubectl get pv "$empty" --ignore-not-found -o name
  kubectl patch pv "$volume" -p '{"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}' >&2
  claim cellar files
  property cellar tarn:uuid | diff <(echo "$first") -
  sed -e '1,/^---$/d' -e s/large/cellar/ "$objects/large.yaml" | apply
  await condition=Ready pod/cellar
  prints "Excluded: +$second.*chosen $first in its place" in-controller describe default/cellar --decision
  kubectl patch pv "$volume" -p '{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}' >&2
  kubectl delete pod/cellar pvc/cellar --timeout=10m >&2
  eventually prints '^$' kubectl get pv "$volume" --ignore-not-found -o name
}

a-claim-without-rebind-is-bound() {
  binds notes plain >>notes.guids
  prints '^$' uniq -d notes.guids
}

that-claim-has-a-warning() {
  eventually prints . events notes Warning EarlierVolume
  events notes Warning EarlierVolume
}

reset-the-node-but-keep-its-mounts() {
  for claim in "${claims[@]}"; do
    volume-of "$claim" >"$claim.volume"
    ssh storage-1 bash -es "$claim" "$(<"$claim.volume")" <<'SCRIPT'
mkdir -p "/run/old/$1"
mount --bind --make-private /var/lib/kubelet/pods/*/volumes/kubernetes.io~csi/"$2"/mount "/run/old/$1"
SCRIPT
  done
  reset-the-node
}

# Like `kubeadm reset`, this step removes the containers and the kubelet's directory.
reset-the-node() {
  ssh storage-1 cat /run/kubelet.pid >kubelet.pid
  ssh storage-1 mkfifo /run/kubelet.start
  ssh storage-1 kill -s KILL "$(<kubelet.pid)"
  ssh storage-1 bash -e -o pipefail <<'SCRIPT'
ctr -n k8s.io tasks list | awk '$3 == "RUNNING" { print $2 }' | xargs kill -s KILL
SCRIPT
  eventually prints '^$' ssh storage-1 ctr -n k8s.io tasks list -q
  ssh storage-1 bash -e -o pipefail <<'SCRIPT'
# With local access, an empty tmpfs lies beneath the mount of a volume.
for _ in volume tmpfs; do awk '$2 ~ "^/var/lib/kubelet/" { print $2 }' /proc/mounts | sort -ru | xargs -r umount; done
rm -r --one-file-system /var/lib/kubelet
SCRIPT
}

the-node-joins-again() {
  ssh storage-1 dd of=/run/kubelet.start status=none <../storage-1.kubeconfig
  await create node/storage-1
  await condition=Ready node/storage-1
}

the-claims-wait-for-tarn-recover() { for claim in "${claims[@]}"; do waits "$claim" 'tarn recover'; done; }

a-dry-run-changes-nothing() {
  datasets >datasets.before
  in-controller recover --dry-run >plan
  for claim in "${claims[@]}"; do grep "shop/$claim" plan; done
  datasets | diff datasets.before -
}

the-old-mounts-still-write() {
  for claim in "${claims[@]}"; do
    echo "before the recovery" | tee -a "$claim.want" | ssh storage-1 dd "of=/run/old/$claim/file" "${append[@]}"
    ssh storage-1 sync -f "/run/old/$claim"
  done
  ssh storage-1 find /sys/kernel/config/target/iscsi -maxdepth 1 -name 'iqn.*' >old.target
  prints '^1$' wc -l <old.target
}

run-tarn-recover() { in-controller recover --yes; }

refused-write() { not ssh storage-1 dd "of=/run/old/$1/file" "${append[@]}" <<<"after the recovery" 2>&1; }

the-old-mounts-cannot-write() {
  prints 'Stale file handle' refused-write uploads
  prints 'Input/output error|Read-only file system' refused-write data-db-0
  # A timeout alone could fail that write, so a later login must be impossible too.
  ssh storage-1 test ! -e "$(<old.target)"
  has-data
}

# The old cluster has no controller-manager, so this step releases the volumes in its place.
they-detach-and-delete-without-harm() {
  datasets >datasets.before
  prints '^true true$' in-old-cluster get volumeattachments -o jsonpath='{.items[*].status.attached}'
  in-old-cluster delete volumeattachments --all --timeout=10m >&2
  in-old-cluster get pv -o name >old.volumes
  mapfile -t volumes <old.volumes
  in-old-cluster patch "${volumes[@]}" --subresource=status -p '{"status": {"phase": "Released"}}' >&2
  # csi-provisioner deletes the object after DeleteVolume has succeeded.
  in-old-cluster wait --timeout=10m --for='jsonpath={.metadata.deletionTimestamp}' "${volumes[@]}" >&2
  datasets | diff datasets.before -
  has-data
  echo "${#volumes[@]} PersistentVolumes"
}

further-claims-have-data() {
  for claim in "${further[@]}"; do
    claim "$claim" files
    property "$claim" tarn:uuid >"$claim.uuid"
    ssh storage-1 dd "of=$(property "$claim" mountpoint)/file" status=none <"$claim.uuid"
  done
}

back-up-the-volumes() { in-controller backup run "${further[@]/#/default/}" "${claims[@]/#/shop/}"; }
save-the-keys() { pipe-into-controller keys save <<<"$passphrase" >keys.age; }

# The Secret of the target already exists, as in a cluster that gets it from git.
restore-the-ID-of-the-repository() {
  await condition=Ready -n tarn pod/tarn-controller-0
  cat - keys.age <<<"$passphrase" | pipe-into-controller keys restore >&2
  # The kubelet takes a minute or more to show a new Secret to a running pod.
  kubectl -n tarn delete pod tarn-controller-0 >&2
  eventually await condition=Ready -n tarn pod/tarn-controller-0
  kubectl -n tarn get secret offsite-repository -o name
}

the-claims-wait-for-the-repository() {
  for claim in "${claims[@]}"; do waits "$claim" 'backup target'; done
  prints '^$' datasets
}

the-claims-still-wait() {
  for claim in "${claims[@]}"; do waits "$claim" 'backup target offsite.*repository does not exist'; done
  prints '^$' datasets
}

refused-init() { not in-controller backup init 2>&1; }
no-new-repository-is-created() { eventually prints 'the restored keys name the repository' refused-init; }

another-repository-is-a-problem() {
  mapfile -t variables <offsite.env
  env "${variables[@]}" "$BACKUP_TOOLS/restic" --repo s3:http://127.0.0.1:9000/backups --no-cache init >&2
  for claim in "${claims[@]}"; do waits "$claim" 'not the one in the restored keys'; done
  prints '^$' datasets
}

those-claims-start-empty-and-are-backed-up() {
  for claim in "${further[@]}"; do
    claim "$claim" plain
    property "$claim" tarn:uuid >"$claim.empty"
  done
  in-controller protect "${further[@]/#/default/}" --backup offsite >&2
  in-controller backup run "${further[@]/#/default/}" >&2
}

their-successors-show-both-volumes() {
  kubectl delete pvc "${further[@]}" >&2
  for claim in "${further[@]}"; do claim "$claim" files; done
  for claim in "${further[@]}"; do
    for uuid in "$(<"$claim.uuid")" "$(<"$claim.empty")"; do
      eventually prints "2 earlier volumes.*$uuid" events "$claim" Warning ProvisioningFailed
      prints "Candidate: +$uuid" in-controller describe "default/$claim" --decision
    done
  done
}

the-plugin-answers-for-the-other-claim() {
  await 'jsonpath={.status.phase}=Bound' pvc/diary
  kubectl tarn choose default/ledger --volume "$(<ledger.uuid)"
}

# The host would mount a restored volume only for its first pod.
those-claims-have-their-earlier-data() {
  for claim in "${further[@]}"; do
    ssh storage-1 zfs mount "$(property "$claim" name)"
    ssh storage-1 cat "$(property "$claim" mountpoint)/file" | diff "$claim.uuid" -
  done
}
