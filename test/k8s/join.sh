# The steps of join.go that an administrator could type. They use the machines and the functions of router.sh.
# shellcheck shell=bash source=test/k8s/router.sh
. "${BASH_SOURCE[0]%/*}/router.sh"

# The pods start without the firewall rules. The setting keeps that so during the upgrade, until isolate-the-pods.
install-the-released-version() {
  ssh storage-2 bash -e >&2 <<'SCRIPT' &
zpool destroy tank
zpool create big /dev/disk/by-id/virtio-disk0
apt install -y /root/tarn.deb </dev/null
cp -a /etc/tarn /root/packaged
SCRIPT
  ssh storage-1 nft delete table inet tarn
  ssh storage-1 ctr -n k8s.io images import - <tarn-0.6.0.oci.tar >&2
  helm install tarn ./tarn-0.6.0.tgz --namespace tarn --create-namespace --wait --timeout 15m \
    --set controller.nodeName=storage-1,nodeNetworks=192.0.2.0/24,snapshots=false,nodeConfig.isolation.enabled=false \
    --set 'pools[0].name=tank,pools[0].parent=tank/csi,pools[0].addresses=192.0.2.10' >&2
  rm tarn-0.6.0.*
  wait $!
}

all-machines-have-joined() {
  eventually prints 'storage-1 +host +192.0.2.10 +joined.*storage-1 +node[ -]+joined.*storage-2 +host +192.0.2.11 +joined' in-router machines list
}

delete-all-volumes() {
  kubectl delete statefulsets,pods,pvc --all --wait=false >&2
  eventually prints '^$' kubectl get pv,pods,volumeattachments -o name
}

# A mount from before the switch cannot follow its pool.
the-writers-stop-once() {
  delete-all-volumes
  ssh storage-1 rm -r /run/journal
}

migrate-the-pool() { command kubectl -n tarn exec tarn-controller-0 -- /tarn pool migrate tank --to storage-2; }

# reads NAME runs an NFS client in a pod without privileges or volumes, and prints its exit status.
reads() {
  folder=$(ssh storage-2 zfs get -H -o value mountpoint "big/csi/$(placed data-nfs-writer | cut -d/ -f2)")
  kubectl run "$1" --image=localhost/nfs-read:1 --restart=Never -- 192.0.2.11 "$folder/records" >&2
  status='jsonpath={.status.containerStatuses[0].state.terminated.exitCode}'
  await "$status" "pod/$1"
  kubectl get pod "$1" -o "$status"
}
a-pod-reads-the-file-of-another-claim() {
  prints '^0$' reads before
  kubectl logs before | grep -x 'storage-1 1'
}
that-pod-cannot-connect() {
  prints '^3$' reads after
  kubectl logs after
}

identity=(/var/lib/tarn/{identity-node,fetched-key}.json)
the-node-loses-its-identity() { ssh storage-1 rm "${identity[@]}"; }
the-node-has-a-new-identity() {
  eventually ssh storage-1 ls "${identity[@]}" >&2
  kubectl -n tarn exec daemonset/tarn-node -- /tarn directory >&2
}

isolate-the-pods() {
  upgrade --set nodeConfig.isolation.enabled=true
  kubectl -n tarn rollout status daemonset/tarn-node --timeout=10m >&2
}

a-new-pod-writes() {
  name=new-$(placed new | wc -l)
  { claim "$name" tarn-ext4; pod "$name" 'echo hello >/data/new/file' "new=$name"; } | apply
  await jsonpath='{.status.phase}=Succeeded' "pod/$name"
}

# The node worker-1 is only an identity, in a folder of the second host.
as-worker() { ssh storage-2 tarn "$@" --config /root/worker.yaml; }
a-node-joins-by-token() {
  echo 'stateDir: /root/worker' | ssh storage-2 tee /root/worker.yaml >&2
  in-router machines invite worker-1 --role node --at 192.0.2.11:9900 | as-worker join --start=false >&2
  as-worker directory >&2
}
that-node-is-locked-out() {
  prints 'worker-1 +node[ -]+removed' in-router machines list
  not as-worker directory >directory.txt
  # TLS 1.3 refuses a client after the handshake, so the client's write can fail before it reads the alert.
  prints '^2$' grep -cE 'bad certificate|broken pipe|connection reset' directory.txt
}

choose-a-passphrase() { head -c 18 /dev/urandom | base64 >passphrase; }
the-namespace-is-lost() {
  helm get values tarn --namespace tarn -o yaml >tarn-values.yaml
  kubectl delete namespace tarn >&2
}
install-the-chart-again() {
  helm install tarn ./tarn-*.tgz --namespace tarn --create-namespace --wait --timeout 15m --values tarn-values.yaml >&2
  eventually prints 'storage-2 +host +192.0.2.11 +not joined' in-router machines list
}

removing-a-host-names-what-stays-open() {
  not in-router machines remove storage-1 --yes 2>refusal.txt
  grep -q 'holds the CA' refusal.txt
  not in-router machines remove storage-2 --yes >open.txt
  grep -o 'storage-2 had the master key' open.txt
}

erase-the-installation() {
  helm uninstall tarn --namespace tarn --ignore-not-found >&2
  kubectl delete namespace tarn --ignore-not-found >&2
  ssh storage-2 systemctl disable --now tarn >&2
  ssh storage-2 rm -r /etc/tarn
  ssh storage-2 cp -a /root/packaged /etc/tarn
  for host in storage-1 storage-2; do
    ssh "$host" bash -e <<'SCRIPT'
zpool destroy -f "$(zpool list -H -o name)"
rm -rf /var/lib/tarn /tank
zpool create tank /dev/disk/by-id/virtio-disk0
SCRIPT
  done
  ssh storage-1 zfs create tank/csi
}
