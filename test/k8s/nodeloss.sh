# The steps of nodeloss.go. storage-2 is the worker.
# A writable hostPath would keep a pod on its node, so the databases send each committed record to the storage host.
# shellcheck shell=bash source=test/k8s/local.sh
. "${BASH_SOURCE[0]%/*}/local.sh"
writers=("${databases[@]}")
pods=(pod/{dataset,ext4}-0)

status() { kubectl tarn status || true; } # a critical problem fails the command
import-the-image() { ssh storage-1 ctr -n k8s.io images import - <tarn-1.0.0.oci.tar >&2; }

# start-database WRITER CLASS PORT
start-database() {
  # shellcheck disable=SC2016 # the variables are Perl's
  ssh storage-1 perl -MIO::Socket::INET -e 'fork && exit; close $_ for STDIN, STDOUT, STDERR; $s = IO::Socket::INET->new(LocalPort => shift, Proto => "udp");
    open $f, ">>", shift; syswrite $f, $d while $s->recv($d, 999)' "$3" "/run/journal/$1"
  sed "/name: journal/d; s,>>/journal/WRITER,>/dev/udp/192.0.2.10/$3,; s/WRITER/$1/; s/CLASS/$2/" "$objects/database.yaml" | apply
}

# are-on NODE waits for new records, and compares the databases with all that they have acknowledged.
are-on() {
  eventually prints "^$1 $1$" kubectl get "${pods[@]}" -o jsonpath='{.items[*].spec.nodeName}'
  run-on storage-1 # that host has the journals
  for writer in "${writers[@]}"; do
    journal storage-1 "$writer" | sort >acknowledged
    stored "$writer" | sort | comm -23 acknowledged - >missing
    prints '^$' cat missing
    printf '%s: %d  ' "$writer" "$(wc -l <acknowledged)"
  done
}

the-databases-start-on-the-worker() {
  create-journals storage-1
  kubectl cordon storage-1 >&2
  start-database dataset tarn-nfs 7001
  start-database ext4 tarn-ext4 7002
  are-on storage-2
  kubectl uncordon storage-1 >&2
}

the-databases-move-by-themselves() {
  eventually prints 'data-ext4-0 waits on the lost node storage-2' status
  are-on storage-1
}

the-worker-gets-them-back() {
  await condition=Ready node/storage-2
  eventually prints '^$' kubectl get node storage-2 -o jsonpath='{.spec.taints}'
  kubectl cordon storage-1 >&2
  kubectl delete --timeout=10m "${pods[@]}" >&2
  are-on storage-2
  kubectl uncordon storage-1 >&2
}

cut-the-worker-off() {
  ssh storage-2 nft -f - <<'RULES'
table inet cut {
  chain in { type filter hook input priority -500; iif != lo drop; }
  chain out { type filter hook output priority -500; oif != lo drop; }
}
RULES
}
connect-it-again() { ssh storage-2 nft delete table inet cut; }

the-filesystem-is-intact() {
  kubectl scale --replicas 0 statefulsets --all >&2
  eventually prints '^$' kubectl get volumeattachments -o name
  ssh storage-1 e2fsck -f -n "/dev/zvol/tank/csi/$(volume-of ext4)" >&2
}
