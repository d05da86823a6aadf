# The steps of defaults.go. They use the machines of router.sh.
# shellcheck shell=bash source=test/k8s/join.sh
. "${BASH_SOURCE[0]%/*}/join.sh"
checkout=$(realpath "${BASH_SOURCE[0]%/*}/../..")
pools='pools[0].name=tank,pools[0].parent=tank/csi,pools[0].addresses=192.0.2.10,controller.nodeName=storage-1,nodeNetworks=192.0.2.0/24'

# The static firewall rules would hide a missing isolation.
prepare-both-machines() {
  prepare-the-machines
  ssh storage-1 nft delete table inet tarn
  ssh storage-1 ctr -n k8s.io images import - <tarn-1.0.0.oci.tar >&2
}

install-the-package() { ssh storage-2 apt install -y /root/tarn.deb </dev/null >&2; }
install-chart() { helm install tarn ./tarn-1.0.0.tgz --namespace tarn --create-namespace --wait --timeout 15m "$@" >&2; }
install-with-pools() { install-chart --set "$pools"; }
install-on-a-single-machine() { install-chart --set 'localOnly=true,hosts[0].name=storage-1,hosts[0].pools[0].name=tank'; }

rolls-out() {
  for workload in $(kubectl -n tarn get statefulsets,daemonsets,deployments -o name); do
    kubectl -n tarn rollout status "$workload" --timeout=15m >&2
  done
}

install-with-kustomize() {
  cp -r "$checkout/deploy/kubernetes" .
  sed -i 's/newTag: [^}]*/newTag: 1.0.0/' kubernetes/install/kustomization.yaml
  kubectl label node storage-1 node-restriction.kubernetes.io/tarn-storage-host=true >&2
  kubectl apply -k kubernetes/namespace >&2
  kubectl apply -k kubernetes/install >&2
  rolls-out
}

# runs SCRIPT waits for the success of a pod that has the claim "plain".
runs() {
  pod job "$1" v=plain | apply
  await jsonpath='{.status.phase}=Succeeded' pod/job
  kubectl delete pod job >&2
}

a-deleted-claim-comes-back() {
  { class plain ''; claim plain plain; } | apply
  runs 'echo kept >/data/v/file'
  kubectl delete pvc plain >&2
  eventually prints '^$' kubectl get pv -o name
  kubectl tarn trash restore default/plain --storage-class plain | apply
  claim plain plain | apply
  runs 'grep -x kept /data/v/file'
  # A printed PersistentVolume has the policy Retain, so it would outlast the scenario.
  kubectl patch "$(kubectl get pv -o name)" -p 'spec: {persistentVolumeReclaimPolicy: Delete}' >&2
}

the-claim-of-a-pod-skips-the-trash() {
  pod scratch 'echo scratch >/data/v/file' v=none |
    sed 's/persistentVolumeClaim: {claimName: none}/ephemeral: {volumeClaimTemplate: {spec: {storageClassName: plain, accessModes: [ReadWriteOnce], resources: {requests: {storage: 128Mi}}}}}/' | apply
  await jsonpath='{.status.phase}=Succeeded' pod/scratch
  volume=$(kubectl get pvc scratch-v -o jsonpath='{.spec.volumeName}')
  kubectl delete pod scratch >&2
  await delete "pv/$volume"
  kubectl tarn trash list >trash.txt
  not grep "$volume" trash.txt
}

the-parent-is-closed-on() {
  ssh "$1" setpriv --reuid nobody --regid nogroup --clear-groups ls /tank >&2
  not ssh "$1" setpriv --reuid nobody --regid nogroup --clear-groups stat /tank/csi/. 2>refusal.txt
  grep -o 'Permission denied' refusal.txt
}

# The client exits with 3 only if it cannot connect. The claim's pod has shown that the server listens.
a-pod-cannot-reach-NFS-at() {
  kubectl run reader --image=localhost/nfs-read:1 --restart=Never -- "$1" /tank/csi >&2
  await jsonpath='{.status.containerStatuses[0].state.terminated.exitCode}=3' pod/reader
  kubectl logs reader
}

status() { kubectl tarn status || true; } # a critical problem fails the command

# Tarn recognizes Cilium by this interface.
fake-an-eBPF-data-plane() {
  ssh storage-1 ip link add cilium_host type bridge
  eventually prints 'Cilium without bpf.hostLegacyRouting can forward' status
}

NFS-is-refused-until-the-policy-is-stated() {
  pod refused 'grep -x kept /data/v/file' v=plain | apply
  eventually prints 'FailedMount.*Cilium.*isolation.networkPolicy' kubectl get events --field-selector involvedObject.name=refused
  upgrade --set nodeConfig.isolation.networkPolicy=true
  await jsonpath='{.status.phase}=Succeeded' pod/refused
  ssh storage-1 ip link delete cilium_host
}

end-the-scenario() {
  kubectl -n tarn logs --selector app.kubernetes.io/name=tarn --all-containers --tail=-1 >tarn.log
  not grep -i forbidden tarn.log
  delete-all-volumes
  kubectl delete namespace tarn >&2
  kubectl delete storageclasses,csidrivers --all >&2
  kubectl delete clusterroles,clusterrolebindings,volumesnapshotclasses,volumeattributesclasses --selector app.kubernetes.io/name=tarn >&2
  ssh storage-2 dpkg --purge tarn >&2
  for host in storage-1 storage-2; do
    ssh "$host" bash -e <<'SCRIPT'
zpool destroy -f tank
rm -rf /etc/tarn /var/lib/tarn /run/tarn* /run/journal /tank
zpool create tank /dev/disk/by-id/virtio-disk0
SCRIPT
  done
  ssh storage-1 zfs create tank/csi
  # The kernel keeps the rules that isolate the pods.
  ssh storage-1 nft list tables | sed -n 's/^table .* tarn/delete &/p' | ssh storage-1 nft -f -
}
