# The steps of plugin.go. They use the machines and the functions of router.sh.
# Only the two steps that install Tarn use ssh, and no step names one of Tarn's pods.
# The claim "inside" is on storage-1, and "outside" on storage-2.
# shellcheck shell=bash source=test/k8s/router.sh
. "${BASH_SOURCE[0]%/*}/router.sh"
PATH=$PATH:${BASH_SOURCE[0]%/*}/../../bin

# shows PATTERN ARGUMENT... and refuses PATTERN ARGUMENT... run the plugin, and match all of its output.
# They turn off the shell's trace, which would add the arguments to that output.
shows() { local out && out=$(set +x && kubectl tarn "${@:2}" 2>&1) && [[ $out =~ $1 ]]; }
refuses() { local out && ! out=$(set +x && kubectl tarn "${@:2}" 2>&1) && [[ $out =~ $1 ]]; }
# on-terminal ARGUMENT... gives the plugin a terminal, whose output goes to terminal.txt.
on-terminal() { script --quiet --flush --return --command "kubectl tarn $*" terminal.txt >&2; }
# runs SCRIPT VOLUME=CLAIM... waits for the success of a pod.
runs() {
  pod job "$@" | apply
  await jsonpath='{.status.phase}=Succeeded' pod/job
  kubectl delete pod job >&2
}
scheduled-snapshot() { kubectl tarn snapshots "$1" -o wide | grep -o -m 1 ' tarn-auto\S*' | xargs; }

install-the-released-version() {
  {
    ssh storage-2 install /dev/stdin /usr/local/bin/restic <"$BACKUP_TOOLS/restic"
    ssh storage-2 install -m 600 /dev/stdin /root/offsite.env <offsite.env
    ssh storage-2 bash -e <<'SCRIPT'
set -- /sys/class/net/en*
ip link set "${1##*/}" up
ip address replace 10.99.0.15/24 dev "${1##*/}"
apt install -y /root/tarn.deb </dev/null
mv /root/offsite.env /etc/tarn
echo 'backup: {targets: [{name: offsite, repository: "s3:http://10.99.0.1:9000/backups", secrets: /etc/tarn/offsite.env, installation: production}]}' >>/etc/tarn/tarn.yaml
SCRIPT
  } >&2 &
  ssh storage-1 nft delete table inet tarn
  ssh storage-1 ctr -n k8s.io images import - <tarn-0.6.0.oci.tar >&2
  kubectl create namespace tarn >&2
  kubectl -n tarn create secret generic offsite --from-env-file=offsite.env >&2
  helm install tarn ./tarn-0.6.0.tgz --namespace tarn --wait --timeout 15m -f backup-values.yaml \
    --set controller.nodeName=storage-1,nodeNetworks=192.0.2.0/24,snapshots=false \
    --set 'pools[0].name=tank,pools[0].parent=tank/csi,pools[0].addresses=192.0.2.10' >&2
  rm tarn-0.6.0.*
  for pool in tank vault; do class "$pool" "protocol: nfs, pool: $pool, keepDeleted: 1d"; done | apply
  claim inside tank | apply
  runs 'echo inside >/data/v/may.txt' v=inside
  wait $!
}

the-plugin-works-with-the-released-version() {
  shows default/inside volumes
  shows ready backup init
  shows offsite protect inside --snapshots yearly=2 --backup offsite --backups last=5,yearly=2
  shows default/inside backup run inside
  eventually shows 'tank .* ONLINE' status
  shows may.txt files list inside
}

a-user-without-the-right-to-exec() {
  kubectl create clusterrole reader --verb get,list --resource pods,clusterrolebindings --dry-run=client -o yaml | apply
  kubectl create clusterrolebinding reader --clusterrole reader --user reader --dry-run=client -o yaml | apply
  eventually refuses 'pods/exec' volumes --as reader
}

one-host-shows-its-claims() {
  eventually shows 'tank .* ONLINE.*Claims: 1. With snapshots: 1. With a backup: 1. With a standby: 0' status
  shows 'Bound.*Snapshot: +\w+ old.*Backup: +\w+ old' describe inside
  claim waiting missing | apply
  shows 'Pending.*Verdict:.*missing' describe waiting
  kubectl delete pvc waiting >&2
  refuses 'does not exist|not found' rollback nothing earlier
}

one-host-returns-files-and-a-claim() {
  folder=$(mktemp -u -p .)
  kubectl tarn files get inside may.txt --snapshot "$(scheduled-snapshot inside)" --to "$folder" >&2
  grep -x inside "$folder/may.txt"
  kubectl tarn backup restore inside --as inside-copy --apply >&2
  await jsonpath='{.status.phase}=Bound' pvc/inside-copy
  refuses 'exists|taken' backup restore inside --as inside --apply
}

add-the-second-host() {
  cat >hosts.yaml <<'VALUES'
router: {replicas: 1}
hosts:
  - {name: storage-1, address: 192.0.2.10, inCluster: true, pools: [{name: tank}]}
  - {name: storage-2, address: 192.0.2.11, pools: [{name: vault, parent: tank/csi}]}
VALUES
  helm upgrade tarn ./tarn-*.tgz --namespace tarn --reset-then-reuse-values --wait --timeout 15m --values hosts.yaml >&2
  kubectl tarn machines invite storage-2 | ssh storage-2 tarn join >&2
  eventually shows 'storage-1 +host +192.0.2.10 +joined.*storage-2 +host +192.0.2.11 +joined' machines list
}

protect-a-claim-on-the-second-host() {
  claim outside vault | apply
  runs 'echo outside >/data/v/may.txt; dd if=/dev/urandom of=/data/v/large bs=1M count=8' v=outside
  shows 'Host: +storage-2.*Backup: +none' describe outside
  shows vault/ protect outside --snapshots yearly=2 --backup offsite --backups last=5,yearly=2
  shows vault/ backup run outside
  eventually shows tarn-auto snapshots outside
}

the-lists-cover-both-hosts() {
  shows 'tank/.*vault/' volumes -A
  shows 'tank/.*vault/' snapshots
  shows 'tank/.*vault/' backup list
  shows default/outside top
  shows 'no pool has a second host|POOL' pool status
  shows 'no volume of another cluster' recover --dry-run
  eventually shows 'storage-1.*storage-2' check
  eventually shows OK check --node storage-1
  shows 'storage-1 +up.*storage-2 +up.*Claims: 3' status
  kubectl tarn status >../logs/status.txt
  kubectl tarn describe outside >../logs/describe.txt
}

a-deleted-file-returns-from-its-backup() {
  runs 'rm -f /data/v/may.txt' v=outside
  shows may.txt files list outside --name 'may*'
  folder=$(mktemp -u -p .)
  kubectl tarn files get outside may.txt --to "$folder" >&2
  grep -x outside "$folder/may.txt"
  # The daemon under systemd must be able to mount the snapshot.
  shows may.txt files list outside --snapshot "$(scheduled-snapshot outside)"
}

# stall-restore CLAIM stops the S3 server once a restore shows its progress. pkill sees only this test's processes.
stall-restore() {
  : >terminal.txt
  trap 'pkill -CONT -x rclone' EXIT
  on-terminal backup restore outside --as "$1" --apply < <(sleep infinity 2>&-) &
  command=$!
  until grep -q 'default/outside: ' terminal.txt; do kill -0 "$command"; sleep 0.2; done 2>/dev/null
  pkill -STOP -x rclone
}

a-restore-outlasts-its-connection() {
  stall-restore restored
  pkill -KILL -f 'kubectl.* exec .*remote'
  not wait "$command"
  grep -q -e --cancel terminal.txt
  shows 'backup restore default/outside --as=\S*restored.* default/outside: ' status
  pkill -CONT -x rclone
  shows 'the restore that began at' backup restore outside --as restored --apply
  await jsonpath='{.status.phase}=Bound' pvc/restored
}

a-restore-is-canceled() {
  stall-restore unwanted
  pkill -INT -x kubectl-tarn
  not wait "$command"
  shows canceled backup restore outside --as unwanted --apply --cancel
  kubectl tarn volumes >volumes.txt
  not grep unwanted volumes.txt
}

clone-and-roll-back() {
  snapshot=$(scheduled-snapshot outside)
  kubectl tarn clone outside "$snapshot" --as cloned --apply >&2
  eventually prints '^$' kubectl get volumeattachments -o name
  refuses 'not a terminal' rollback outside "$snapshot" --destroy-newer
  on-terminal rollback outside "$snapshot" --destroy-newer <<<yes
  grep -o 'rolled back.*' terminal.txt
}

a-pod-reads-the-three-claims() {
  # shellcheck disable=SC2016 # the pod's shell expands it
  runs 'for v in /data/*; do grep -x outside $v/may.txt; done' a=outside b=cloned c=restored
}

the-pages-open-without-metrics() {
  kubectl-tarn ui --no-browser >ui.txt 2>&1 &
  url=$(eventually grep -o 'http://\S*' ui.txt)
  for page in =vault volumes=outside trash=Trash machines=storage-2; do
    busybox wget -qO page.html "$url${page%=*}"
    grep -q "${page#*=}" page.html
  done
  kill -INT $!
  wait $!
}

keys-and-reports-land-on-the-laptop() {
  cd "$(mktemp -d -p .)" || return
  kubectl tarn keys save keys.age <<<'a long passphrase' >&2
  kubectl tarn keys restore keys.age <<<'a long passphrase' >&2
  kubectl tarn report report.tar.gz >&2
  prints 'storage-1/pools.txt.*storage-2/pools.txt' tar -tf report.tar.gz
  tar -xOf report.tar.gz >report.txt
  not grep -e correct-horse -e access-key report.txt
  prints '^600 600 $' stat --printf '%a ' keys.age report.tar.gz
}

use-the-trash() {
  { claim wanted vault; claim rubbish tank; } | apply
  await jsonpath='{.status.phase}=Bound' pvc/wanted pvc/rubbish
  kubectl delete pvc wanted rubbish >&2
  eventually shows 'default/rubbish.*default/wanted' trash list
  shows 'volumeHandle: vault/' trash restore wanted --storage-class vault
  shows 'removed tank/' trash empty rubbish --yes
}

set-reclaim-policy() { kubectl patch pv "$1" -p "spec: {persistentVolumeReclaimPolicy: $2}" >&2; }

# bind-again VOLUME follows "Bind a released volume" in docs/operations.md. It waits until the claim's present volume
# is detached, because a choice replaces only idle volumes.
bind-again() {
  kubectl delete pvc orders >&2
  eventually prints '^$' kubectl get volumeattachments -o name
  await jsonpath='{.status.phase}=Released' "pv/$1"
  kubectl patch pv "$1" --type merge -p '{"spec":{"claimRef":{"uid":null,"resourceVersion":null}}}' >&2
  claim orders tank "volumeName: $1" | apply
}

# This replaces a volume by hand, as the manual of version 0.5.0 has described, and goes back once on the way.
replace-the-data-of-a-claim() {
  claim orders tank | apply
  runs 'echo good >/data/v/may.txt' v=orders
  shows offsite protect orders --backup offsite --backups last=5,yearly=2
  shows default/orders backup run orders
  runs 'echo damaged >/data/v/may.txt' v=orders
  kubectl tarn backup restore orders --as orders --storage-class tank >restored.yaml
  shows default/orders backup run orders # saves the damage, and the unused copy
  old=$(kubectl get pvc orders -o jsonpath='{.spec.volumeName}')
  set-reclaim-policy "$old" Retain
  kubectl delete pvc orders >&2
  apply <restored.yaml
  runs 'grep -x good /data/v/may.txt' v=orders
  new=$(kubectl get pvc orders -o jsonpath='{.spec.volumeName}')

  bind-again "$old"
  runs 'grep -x damaged /data/v/may.txt' v=orders
  bind-again "$new"
  runs 'grep -x good /data/v/may.txt' v=orders

  set-reclaim-policy "$old" Delete
  await delete "pv/$old"
  set-reclaim-policy "$new" Delete
  shows "$new" backup run orders
  folder=$(mktemp -u -p .)
  kubectl tarn files get orders may.txt --to "$folder" >&2
  grep -x good "$folder/may.txt"
}

its-claim-returns-on-the-first-host() {
  refuses 'storage-2 does not answer.*tarn check' status
  refuses 'Backup: +\w+ old' describe outside
  kubectl tarn backup restore outside --as rescued --to-pool tank --storage-class tank --apply >&2
  runs 'grep -x outside /data/v/may.txt' v=rescued
}

verify-and-forget-backups() {
  shows default/inside backup verify inside --host storage-1
  shows 'removed backups: [1-9]' backup forget inside --host storage-1 --yes
}
