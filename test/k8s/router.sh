# The steps of router.go that an administrator could type. They run in the shell of asUser, whose ssh reaches the guests.
# storage-1 is the only node, and has the pool tank. storage-2 is outside the cluster, and has the pool vault.
# shellcheck shell=bash
places=({nfs,iscsi}-{tank,vault})
routers=(-n tarn --selector app.kubernetes.io/component=router)

in-router() { command kubectl -n tarn exec deployment/tarn-router -- /tarn "$@"; }
router-pods() { kubectl get pods "${routers[@]}" -o jsonpath='{.items[*].metadata.name}'; }
old-routers-are-gone() { eventually prints '^$' kubectl get pods "${routers[@]}" -o jsonpath='{..deletionTimestamp}'; }
upgrade() {
  helm upgrade tarn ./tarn-*.tgz --namespace tarn --reset-then-reuse-values --wait --timeout 15m "$@" >&2
  old-routers-are-gone
}

# class NAME PARAMETERS, claim NAME CLASS [SPEC] and pod NAME SCRIPT VOLUME=CLAIM... print objects.
class() {
  printf '%s\n' --- "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: $1}, provisioner: io.github.tarn-csi,
    allowVolumeExpansion: true, parameters: {$2}}"
}
claim() {
  printf '%s\n' --- "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: $1},
    spec: {storageClassName: $2, accessModes: [ReadWriteOnce], resources: {requests: {storage: 128Mi}}, ${3:-}}}"
}
pod() {
  local mounts='' volumes=''
  for v in "${@:3}"; do
    mounts+="{name: ${v%=*}, mountPath: /data/${v%=*}}," volumes+="{name: ${v%=*}, persistentVolumeClaim: {claimName: ${v#*=}}},"
  done
  printf '%s\n' --- "{apiVersion: v1, kind: Pod, metadata: {name: $1}, spec: {hostNetwork: true, restartPolicy: Never, terminationGracePeriodSeconds: 1,
    containers: [{name: main, image: 'busybox:1.37', command: [/sh, -ec, '$2'], volumeMounts: [$mounts]}], volumes: [$volumes]}}"
}

# placed PREFIX prints the claim and the volume ID of each PersistentVolume whose claim starts with PREFIX.
placed() { kubectl get pv -o jsonpath='{range .items[*]}{.spec.claimRef.name} {.spec.csi.volumeHandle}{"\n"}{end}' | sed -n "/^$1/p" | sort -V; }
has-placed() { (($(placed "$1" | wc -l) >= $2)); }
pools-of() { placed "$1" | sed 's/.* //; s,/.*,,' | sort | uniq -c | xargs; }
# claims PREFIX COUNT CLASS creates claims, and binds also waits for their volumes.
claims() { for n in $(seq "$2"); do claim "$1-$n" "$3"; done | apply; }
binds() { claims "$@"; eventually has-placed "$1-" "$2"; }
# claim-in PROTOCOL-POOL prints the first claim of that place.
claim-in() { placed "${1%-*}-" | awk -v pool="${1#*-}/" 'index($2, pool) == 1 && !found++ { print $1 }'; }
# datasets prints the volume IDs that ZFS has on both hosts.
datasets() {
  ssh storage-1 zfs list -H -o name -d 1 tank/csi | sed -n 's,^tank/csi/pvc,tank/pvc,p'
  ssh storage-2 zfs list -H -o name -d 1 tank/csi | sed -n 's,^tank/csi/pvc,vault/pvc,p'
}
write-files() { kubectl exec user -- /sh -ec "cd /data; for v in *; do echo $1 \$v | dd of=\$v/file conv=fsync status=none; done"; }

connect-second-host() {
  eventually ssh storage-2 systemctl -q is-active multi-user.target
  ssh storage-2 ip address replace 192.0.2.11/24 dev eth0
}

prepare-the-machines() {
  kubectl apply -f "$(dirname "$(type -P kubectl)")/rbac-snapshot-controller.yaml" >&2
  connect-second-host
  # Generators make each reload of systemd slow under emulation.
  ssh storage-2 bash -e <<'SCRIPT'
mkdir -p /etc/systemd/system-generators
for generator in /lib/systemd/system-generators/systemd-*; do : >"/etc/${generator#/lib/}"; done
cp /mnt/release-*/*.deb /root/tarn.deb
modprobe zfs
zpool create tank /dev/disk/by-id/virtio-disk0
SCRIPT
  ssh storage-1 "${BASH_SOURCE[0]%/*}/../../hack/k8s/pod-network"
}

install-the-files() {
  ssh storage-2 apt install -y /root/tarn.deb </dev/null >&2 &
  ssh storage-1 ctr -n k8s.io images import - <tarn-1.0.0.oci.tar >&2
  wait $!
}

volumes-and-pods() {
  kubectl get pv -o yaml
  kubectl get storageclasses -o jsonpath='{.items[*].metadata.uid}'
  kubectl get pods -o jsonpath='{.items[*].metadata.uid} {.items[*].status.containerStatuses[*].containerID}'
}
record-the-volumes-and-pods() { volumes-and-pods >before.txt; }
no-volume-or-pod-has-changed() { volumes-and-pods | diff before.txt -; }

the-node-loses-its-key() { ssh storage-1 rm /var/lib/tarn/fetched-key.json; }

the-node-gets-its-key-from-the-router() {
  key=$(ssh storage-2 tarn key storage-1)
  eventually ssh storage-1 grep -q "$key" /var/lib/tarn/fetched-key.json
}

claims-of-one-class-land-on-both-hosts() {
  for protocol in nfs iscsi; do
    class "any-$protocol" "protocol: $protocol, poolSelector: media=ssd" | apply
    count=0
    until prints 'tank.*vault' pools-of "$protocol-"; do
      (((count += 3) < 30))
      binds "$protocol" "$count" "any-$protocol"
    done
  done
  echo "nfs: $(pools-of nfs-), iscsi: $(pools-of iscsi-)"
}

# Each pool has a little less than 32 GiB.
the-capacity-covers-both-hosts() {
  sizes=$(kubectl -n tarn get csistoragecapacities -o jsonpath='{range .items[?(@.storageClassName=="ssd")]}{.capacity} {.maximumVolumeSize}{end}')
  read -r total largest < <(numfmt --from=auto --to-unit=Gi --field=- <<<"${sizes//k/K}")
  ((total > 48 && total <= 64 && largest > 0))
  echo "$total GiB, at most $largest GiB for a volume"
}

a-pod-writes-to-both-hosts() {
  for place in "${places[@]}"; do used+=("$place=$(claim-in "$place")"); done
  pod user 'sleep 86400' "${used[@]}" | apply
  await condition=Ready pod/user
  write-files first
}

snapshots-are-restored-on-each-host() {
  for place in "${places[@]}"; do
    printf '%s\n' --- "{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {name: $place},
      spec: {volumeSnapshotClassName: tarn, source: {persistentVolumeClaimName: $(claim-in "$place")}}}"
  done | apply
  await jsonpath='{.status.readyToUse}=true' volumesnapshots --all
  write-files second
  for place in "${places[@]}"; do
    claim "restored-$place" "any-${place%-*}" "dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: $place}" | apply
    used+=("$place=restored-$place")
  done
  pod reader 'cd /data; for v in *; do grep -x "first $v" $v/file; done' "${used[@]}" | apply
  await jsonpath='{.status.phase}=Succeeded' pod/reader
  for place in "${places[@]}"; do prints "^1 ${place#*-}$" pools-of "restored-$place"; done
}

claims-grow-on-each-host() {
  for place in "${places[@]}"; do grown+=("pvc/$(claim-in "$place")"); done
  kubectl patch "${grown[@]}" -p '{"spec": {"resources": {"requests": {"storage": "256Mi"}}}}' >&2
  await jsonpath='{.status.capacity.storage}=256Mi' "${grown[@]}"
  kubectl exec user -- /df -mP "${places[@]/#//data/}" | awk 'NR > 1 { printf "%d MiB ", $2; if ($2 < 200) exit 1 }'
}

the-commands-list-both-hosts() {
  for command in volumes check top; do
    prints 'tank.*vault|vault.*tank' in-router "$command"
  done
}

provisioner-lease() { kubectl -n tarn get lease io-github-tarn-csi -o jsonpath='{.spec.holderIdentity}'; }

# exporters prints the routers that export the metrics of the second host.
exporters() {
  for pod in $(router-pods); do
    address=$(kubectl -n tarn get pod "$pod" -o jsonpath='{.status.podIP}:{.spec.containers[0].ports[?(@.name=="metrics")].containerPort}')
    if prints 'tarn_pool_usable.pool="vault"' ssh storage-1 timeout 10 busybox wget -qO- "http://$address/metrics"; then echo "$pod"; fi
  done
}
only-the-leader-exports-the-hosts() { eventually prints "^$(provisioner-lease)$" exporters; }

# The router and its provisioner get SIGKILL, so neither can finish a call or release the lease.
the-leader-is-killed-during-50-creations() {
  leader=$(provisioner-lease)
  for container in tarn csi-provisioner; do
    id=$(kubectl -n tarn get pod "$leader" -o jsonpath="{.status.containerStatuses[?(@.name==\"$container\")].containerID}")
    pids+=("$(ssh storage-1 cat "/run/containerd/io.containerd.runtime.v2.task/k8s.io/${id#*//}/init.pid")")
  done
  for n in {1..25}; do claim "burst-nfs-$n" any-nfs; claim "burst-iscsi-$n" any-iscsi; done | apply &
  until has-placed burst 5; do sleep 0.5; done
  ssh storage-1 kill -s KILL "${pids[@]}"
  finished=$(placed burst | wc -l)
  ((finished < 50))
  kubectl -n tarn delete pod "$leader" --grace-period=1 --wait=false >&2
  wait $!
  eventually has-placed burst 50
  [ "$(provisioner-lease)" != "$leader" ]
  echo "killed after $finished; $(pools-of burst)"
}

each-claim-has-exactly-one-volume() {
  eventually prints '^(Bound ?)+$' kubectl get pvc -o jsonpath='{.items[*].status.phase}'
  datasets | sort >datasets.txt
  placed '' | cut -d' ' -f2 | sort | diff datasets.txt -
  kubectl get pvc -o jsonpath='{range .items[*]}pvc-{.metadata.uid}{"\n"}{end}' | sort | diff <(cut -d/ -f2 datasets.txt | sort) -
  pools-of ''
}

# A claim that is placed before the router detects the loss must wait for its host, so "early" can bind later.
claims-bind-on-the-remaining-host() {
  class vault 'protocol: nfs, pool: vault' | apply
  claims waiting 2 vault
  claims early 2 any-nfs
  binds default 2 tarn-nfs
  not in-router volumes >listed.txt 2>silent.txt
  grep -q tank/ listed.txt
  grep -q 192.0.2.11 silent.txt
  eventually prints 'Unavailable.*vault' kubectl get events --field-selector involvedObject.name=waiting-1
  binds outage 8 any-nfs
  prints '^8 tank$' pools-of outage
  not has-placed waiting 1
}

its-claims-continue() {
  connect-second-host
  eventually has-placed waiting 2
  write-files third
}

the-routers-were-refused-nothing() {
  kubectl logs "${routers[@]}" --all-containers --tail=-1 >routers.log
  not grep -i forbidden routers.log
  echo "$(wc -l <routers.log) lines of log"
}

a-cordoned-pool-gets-no-volume() {
  sed -i 's/name: vault,/name: vault, cordoned: true,/' hosts.yaml
  upgrade --values hosts.yaml
  binds cordon 8 any-nfs
  prints '^8 tank$' pools-of cordon
}

the-empty-pool-is-retired() {
  kubectl delete pods,volumesnapshots,pvc --all --wait=false >&2
  eventually prints '^$' kubectl get pv,volumesnapshotcontents -o name
  in-router trash empty --yes >&2
  prints '^$' datasets
  prints '^$' kubectl -n tarn get leases --selector tarn-csi.github.io/placement -o name
  sed -i /vault/d hosts.yaml
  upgrade --values hosts.yaml --set retiredPools=vault
  in-router check >&2
}

a-volume-gets-the-zone-of-its-pool() {
  kubectl label node storage-1 topology.kubernetes.io/zone=a >&2
  sed -i 's/name: tank,/name: tank, zone: a,/' hosts.yaml
  upgrade --values hosts.yaml
  await jsonpath='{.spec.drivers[0].topologyKeys[0]}=topology.kubernetes.io/zone' csinode/storage-1
  { claim zoned ssd; pod zoned 'echo hello >/data/zoned/file' zoned=zoned; } | apply
  await jsonpath='{.status.phase}=Succeeded' pod/zoned
  prints '^a$' kubectl get pv "$(placed zoned | cut -d/ -f2)" -o jsonpath='{.spec.nodeAffinity..values[0]}'
}
