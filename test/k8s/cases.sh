# The steps of cases.go that lie between the sections of the manual. They prepare the machines, and cause each mishap.
# shellcheck shell=bash source=test/k8s/router.sh
. "${BASH_SOURCE[0]%/*}/router.sh"
tree=${BASH_SOURCE[0]%/*}/../..
PATH=$tree/bin:$PATH

# The quick start has no step for the firewall rules.
connect-the-pods() {
  ssh storage-1 "$tree/hack/k8s/pod-network"
  ssh storage-1 nft delete table inet tarn
}

prepare-the-checkout() {
  mkdir -p docs ~/tarn-keys
  ln -sf "$PWD/offsite.env" ~/tarn-keys # startS3 writes the file
  ln -sf "$tree/docs/examples" docs
}

connect-both-nodes() {
  connect-the-pods
  ssh worker-1 ip route replace 198.51.100.0/24 via 192.0.2.10
  ssh worker-1 nft -f - <<'RULES'
table ip pods {
  chain egress { type nat hook postrouting priority 100; ip daddr 198.51.100.0/24 masquerade; }
  chain services { type nat hook output priority -100; }
}
RULES
  # Tarn's pods tolerate this taint, so it only sends the workload to the worker.
  kubectl cordon storage-1 >&2
}

each-pod-of-Tarn-is-ready() {
  await condition=Ready pods --all -n tarn
  eventually prints '^No problems' kubectl tarn status
  kubectl get pods -n tarn --no-headers | awk '{ print $1, $2 }' | xargs
}

node-pod() { kubectl get pods -n tarn --selector app.kubernetes.io/component=node --field-selector "spec.nodeName=$1" -o name; }

the-worker-has-logged-its-missing-protocol() {
  prints '^1$' grep -c 'apt install open-iscsi' <(kubectl logs -n tarn "$(node-pod worker-1)")
}

# uses NODE COUNT starts a pod with that many new volumes, which it writes to.
uses() {
  local volumes=() n
  for n in $(seq "$2"); do volumes+=("v$n=$1-$n"); done
  claims "$1" "$2" tarn-nfs
  # shellcheck disable=SC2016 # the pod expands it
  pod "$1" 'for v in /data/*; do echo hello >$v/file; done; sleep 86400' "${volumes[@]}" |
    sed "s/hostNetwork: true/&, nodeName: $1/" | apply
}

# The claim data is the tenth on the worker.
each-node-uses-ten-volumes() {
  uses storage-1 10
  uses worker-1 9
  await condition=Ready pod/storage-1 pod/worker-1
}

delete-the-further-volumes() {
  kubectl delete pod storage-1 worker-1 --timeout=10m >&2
  kubectl get pvc -o name | grep -v /data$ | xargs kubectl delete --wait=false >&2
}

# The claims data, trial and disk exist already. The first backups must not count as idle work.
the-machine-uses-twenty-volumes() {
  set-the-clock
  uses storage-1 17
  await condition=Ready pod/storage-1
  kubectl tarn backup run -A >&2
  eventually prints 'Claims: 20. With snapshots: 20. With a backup: 20.' kubectl tarn status
}

start-disk() {
  claim disk tarn-ext4 | apply
  sed 's/web/disk/; s/claimName: data/claimName: disk/' docs/examples/web.yaml | apply
}
mount-failures() { kubectl get events --field-selector reason=FailedMount -o jsonpath='{.items[*].message}'; }

# follows-advice NODE PACKAGE waits for the event that names the package, and installs it. The node must stay ready.
follows-advice() {
  eventually prints "run .apt install $2." mount-failures
  prints '^true$' kubectl get -n tarn "$(node-pod "$1")" -o jsonpath='{.status.containerStatuses[?(@.name=="tarn")].ready}'
  prints '^No problems' kubectl tarn status
  ssh "$1" apt install "$2"
}

restarts() { kubectl get pods -n tarn -o jsonpath='{.items[*].metadata.uid} {.items[*].status.containerStatuses[*].restartCount}'; }

# mounts-disk NODE PACKAGE... expects the packages in that order.
mounts-disk() {
  restarts >restarts.before
  start-disk
  for package in "${@:2}"; do follows-advice "$1" "$package"; done
  await condition=Available deployment/disk
  kubectl exec deployment/disk -- sh -c 'echo hello >/data/file && sync'
  restarts | diff restarts.before -
  mount-failures | grep -o "desc = [^\`]*\`apt install $2\`" | sed -n 1p
}
a-disk-on-the-worker-names-its-packages() { mounts-disk worker-1 open-iscsi e2fsprogs; }
a-local-disk-names-its-package() { mounts-disk storage-1 e2fsprogs; }

the-disk-has-outlasted-the-reboot() {
  set-the-clock
  kubectl rollout status deployment/disk --timeout=10m >&2
  prints '^hello$' kubectl exec deployment/disk -- cat /data/file
}

the-machine-has-neither-NFS-nor-iSCSI() {
  not ssh storage-1 grep -E '^(nfsd?|iscsi_tcp|iscsi_target_mod) ' /proc/modules
  not ssh storage-1 which exportfs
  not ssh storage-1 which iscsiadm
  kubectl tarn check >&2
  kubectl tarn check --node storage-1 >&2
}

status-has() {
  kubectl tarn status -o wide >status.txt 2>&1 || true
  grep -qE "$1" status.txt
}
# status-names PATTERN waits for a status with the pattern, and prints the line.
status-names() {
  eventually status-has "$1"
  not grep 'No problems' status.txt
  grep -m 1 -E "$1" status.txt
}

status-names-a-node-that-has-lost-a-protocol() {
  ssh worker-1 chmod -x /usr/sbin/iscsiadm
  line=$(status-names 'worker-1.*iscsiadm is missing.*apt install open-iscsi')
  ssh worker-1 chmod +x /usr/sbin/iscsiadm
  each-pod-of-Tarn-is-ready >&2
  kubectl delete deployment/disk pvc/disk --timeout=10m >&2
  echo "$line"
}

status-names-a-node-without-the-image() {
  image=$(kubectl get -n tarn daemonset/tarn-node -o jsonpath='{.spec.template.spec.containers[0].image}')
  ssh worker-1 ctr -n k8s.io images remove "$image" >&2
  kubectl delete -n tarn "$(node-pod worker-1)" --timeout=10m >&2
  line=$(status-names "worker-1.*$image|$image.*worker-1")
  ssh worker-1 ctr -n k8s.io images import - <build/release/tarn-*.oci.tar >&2
  each-pod-of-Tarn-is-ready >&2
  echo "$line"
}

status-names-the-lost-node() { status-names worker-1; }

a-deployment-uses-the-claim() {
  apply <docs/examples/web.yaml
  await condition=Available deployment/web
  kubectl delete pod writer --timeout=10m >&2
}

a-deployment-uses-the-claim-on-the-worker() {
  a-deployment-uses-the-claim
  kubectl annotate pods --all tarn-csi.github.io/move-on-node-loss=false >&2
  kubectl uncordon storage-1 >&2
}

# A busy guest's clock falls behind, and the S3 server refuses requests that are 15 minutes old.
set-the-clock() { ssh storage-1 date --set "@$EPOCHSECONDS"; }

the-host-is-ready-for-backups() {
  set-the-clock
  eventually prints 'storage-1 +up .* offsite' kubectl tarn status
}

a-file-is-deleted() {
  set-the-clock
  kubectl exec deployment/web -- rm /data/hello
}

remove-the-fetched-file() { rm restored/hello; }

has-one-volume() { [ "$(kubectl get pv -o name | wc -l)" -eq 1 ]; }

the-file-is-fetched-and-its-copy-is-gone() {
  eventually has-one-volume
  grep -x hello restored/hello
}

# stop-when-asked is the user's second terminal. It runs the command that the plugin has printed.
stop-when-asked() {
  eventually grep -qs 'waiting until' replacing.txt
  sed -n '/^  kubectl .*--replicas=0$/p' replacing.txt | bash -e
}

a-file-is-overwritten() {
  kubectl exec -i deployment/web -- dd of=/data/hello status=none <<<damaged
  stop-when-asked >second-terminal.txt 2>&1 &
}

back-up-the-replacement() { kubectl tarn backup run data >&2; }

a-class-has-a-wrong-parameter() { { class compressed 'zfs.compression: best'; claim logs compressed; } | apply; }

# discard CLAIM also deletes a volume with the policy Retain.
discard() {
  await jsonpath='{.status.phase}=Bound' "pvc/$1"
  volume=$(kubectl get pvc "$1" -o jsonpath='{.spec.volumeName}')
  kubectl patch pv "$volume" -p '{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}' >&2
  kubectl delete pvc "$1" >&2
  await delete "pv/$volume"
}
delete-the-clone() { discard earlier; }
delete-that-claim() { discard logs; }

# The router may have started before the pods had a network.
connect-the-new-host() {
  ssh storage-1 apt-get install -y nfs-kernel-server
  ssh storage-1 zfs create tank/csi
  connect-the-pods
  kubectl delete pods "${routers[@]}" --grace-period=1 --timeout=10m >&2
}
