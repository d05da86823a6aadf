//go:build vm

package lab

import "testing"

// These are the addresses of the first host and the node.
const (
	StorageAddress = "192.0.2.1"
	NodeAddress    = "192.0.2.2"
)

// KeepState is a script that preserves the storage host's /etc and /var across boots.
const KeepState = `
mkdir -p /persist
blkid /dev/vdb >/dev/null || mkfs.ext4 -q /dev/vdb
mount /dev/vdb /persist
mkdir -p /persist/exports.d /persist/tarn /etc/exports.d /var/lib/tarn
[ -d /persist/nfs ] || cp -a /var/lib/nfs /persist/nfs
mount --bind /persist/exports.d /etc/exports.d
mount --bind /persist/nfs /var/lib/nfs
mount --bind /persist/tarn /var/lib/tarn
hack/vm/services start zfs
`

// Pair is a storage host and a node, each a machine of its own, joined by a
// private network.
type Pair struct {
	T             *testing.T
	Storage, Node *Guest
	NodeID        string
}

// LeftNothing expects both machines to be without volumes.
func (p *Pair) LeftNothing() {
	p.T.Helper()
	p.LeftNothingOnStorage()
	if left := p.Node.Sh("ls /sys/class/{iscsi_session,nvme} /etc/iscsi/nodes /var/lib/iscsi/nodes 2>/dev/null | grep -v : | grep . || true; grep -E ' /mnt/[a-z]' /proc/mounts || true"); left != "" {
		p.T.Errorf("left on the node:\n%s", left)
	}
}

// LeftNothingOnStorage expects the storage host to have no exports, and no volumes outside the trash.
func (p *Pair) LeftNothingOnStorage() {
	p.T.Helper()
	if left := p.Storage.Sh("zfs list -H -o name,tarn:deleted -t all -r tank/csi | awk 'NR > 1 && $2 == \"-\" && $1 != \"tank/csi/.tombstones\" && $1 != \"tank/csi/.incoming\"'; ls /etc/exports.d; ls /sys/kernel/config/{target/iscsi,nvmet/*} | grep '^[in]qn' || true; cat /var/lib/nfs/etab"); left != "" {
		p.T.Errorf("left on the storage host:\n%s", left)
	}
}
