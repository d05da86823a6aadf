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

prepare-the-checkout-and-the-nodes() {
  mkdir -p build/release docs ~/tarn-keys
  ln -sf "$PWD/offsite.env" ~/tarn-keys # startS3 writes the file
  ln -f tarn-* build/release
  ln -sf "$tree/docs/examples" docs
  for node in storage-1 worker-1; do ssh "$node" ln -sf /usr/bin/env /usr/local/bin/k3s; done
  ssh storage-1 zfs destroy tank/csi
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

a-deployment-uses-the-claim-on-the-worker() {
  apply <docs/examples/web.yaml
  await condition=Available deployment/web
  kubectl delete pod writer --timeout=10m >&2
  kubectl uncordon storage-1 >&2
}

delete-the-worker() { kubectl delete node worker-1 >&2; }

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
  connect-the-pods
  kubectl delete pods "${routers[@]}" --grace-period=1 --timeout=10m >&2
}
