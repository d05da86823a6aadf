# The steps of upgrade.go. The folder "released" has the pages, the manifests and the files of version 0.6.0.
# shellcheck shell=bash source=test/k8s/defaults.sh
. "${BASH_SOURCE[0]%/*}/defaults.sh"
old=released/build/release

fetch-the-released-version() {
  [ ! -d released ] || return 0
  mkdir -p released/build
  tar -C released -xf "$checkout/build/k8s/release-0.6.0/source.tar"
  ln -s "$checkout/build/k8s/release-0.6.0" $old
  ssh storage-1 ctr -n k8s.io images import - <$old/tarn-0.6.0.oci.tar >&2
  ssh storage-1 ctr -n k8s.io images tag docker.io/restic/restic:0.{20.0,18.1} >&2
  ssh storage-2 dd status=none of=/root/released.deb <$old/tarn_0.6.0_amd64.deb
}

install-released() { helm install tarn $old/tarn-0.6.0.tgz --namespace tarn --create-namespace --wait --timeout 15m "$@" >&2; }
install-without-defaults() { install-released --set "$pools"; }

# values-of PAGE prints a page's values.yaml, with an unused path in the test's bucket.
values-of() { sed -n '/^# values.yaml/,/^```/p' "released/$1" | sed "\$d; s,https://s3.example.com/tarn-backups,http://10.99.0.1:9000/backups/${1##*/},"; }

install-the-values-of() {
  values-of "$1" >values.yaml
  kubectl create namespace tarn >&2
  kubectl -n tarn create secret generic offsite --from-env-file offsite.env >&2
  install-released --values values.yaml
  if grep -q ^backup: values.yaml; then eventually kubectl -n tarn exec tarn-controller-0 -c tarn -- /tarn backup init >&2; fi
}

apply-template() {
  helm template tarn "$1" --namespace tarn --values values.yaml | kubectl apply -f - >&2
  rolls-out
}
apply-the-template-of-the-released-version() {
  values-of README.md >values.yaml
  kubectl create namespace tarn >&2
  apply-template $old/tarn-0.6.0.tgz
}
apply-the-new-template() { apply-template tarn-1.0.0.tgz; }

all-pods-have-the-new-version() {
  eventually prints '^(\S+:1.0.0 ?)+$' kubectl -n tarn get pods -o jsonpath='{.items[*].spec.containers[?(@.name=="tarn")].image}'
}

describe-the-host() {
  cat >hosts.yaml <<'VALUES'
nodeNetworks: [192.0.2.0/24]
router: {nodeNames: [storage-1]}
hosts:
  - {name: storage-2, address: 192.0.2.11, pools: [{name: tank}]}
VALUES
}
join-the-host() { in-router machines invite storage-2 | ssh storage-2 tarn join >&2; }

install-a-host-outside-with-a-standby() {
  describe-the-host
  echo '  - {name: storage-1, address: 192.0.2.10, inCluster: true, pools: [{name: tank, standbyEvery: 5m}]}' >>hosts.yaml
  ssh storage-1 zfs destroy tank/csi
  ssh storage-2 apt install -y /root/released.deb </dev/null >&2
  install-released --values hosts.yaml
  join-the-host
  eventually ssh storage-2 tarn pool sync tank >&2
}

upgrade-the-package() {
  ssh storage-2 apt install -y -o Dpkg::Options::=--force-confold /root/tarn.deb </dev/null >&2
  prints 1.0.0 ssh storage-2 tarn version
  eventually ssh storage-2 tarn check >&2
}

the-standby-gets-a-round() {
  eventually ssh storage-2 tarn pool sync tank >&2
  prints '^2$' grep -c /pvc- < <(ssh storage-1 zfs list -H -o name -d 1 tank/csi)
  eventually kubectl tarn status >&2
}

# Only now does the host get a route to the API server.
install-the-overlay-appliance() {
  sed -i '/^instance:/d; s/192.0.2.10/192.0.2.11/' released/deploy/kubernetes/overlays/appliance/node.yaml
  kubectl apply -k released/deploy/kubernetes/overlays/appliance >&2
  ssh storage-2 bash -e >&2 <<'SCRIPT'
set -- /sys/class/net/en* # udev has renamed only the interface that was down
ip link set "${1##*/}" up
ip address replace 10.99.0.15/24 dev "${1##*/}"
ln -sf /mnt/k8s-*/csi-* /usr/local/bin
apt install -y /root/released.deb </dev/null
tarn init --yes --mode controller --pool tank --address 192.0.2.11
SCRIPT
  kubectl -n tarn get secret tarn-controller-token -o yaml | ssh storage-2 tarn join https://10.99.0.1:443 >&2
}

# After the refusal, dpkg runs the released package's postinst, which restarts its own daemon.
the-new-package-is-refused() {
  not ssh storage-2 apt install -y /root/tarn.deb </dev/null >refusal.txt 2>&1
  ssh storage-2 systemctl is-active tarn >&2
  prints 0.6.0 ssh storage-2 tarn version
  grep -o 'this host runs the CSI sidecars itself' refusal.txt
}

finish-the-switch() {
  join-the-host
  helm upgrade tarn $old/tarn-0.6.0.tgz --namespace tarn --reset-then-reuse-values --wait --timeout 15m --set sharedCertificates=false >&2
  eventually prints 'storage-2 +host +192.0.2.11 +joined' in-router machines list
}

stop-the-writers() {
  kubectl scale --replicas 0 statefulsets --all >&2
  eventually prints '^$' kubectl get volumeattachments -o name
}
start-the-writers() { kubectl scale --replicas 1 statefulsets --all >&2; }
