//go:build guest

package cases

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// exceedQuota gives the parent a quota, and writes past it. ZFS accepts the write that crosses a quota.
func (h *rebindHost) exceedQuota() {
	pool := filepath.Dir(h.parent)
	realhost.Sh(h.t, "zpool", "sync", pool)
	quotaBytes := bytesOf(h.t, "used", h.parent) + 64<<10
	realhost.Sh(h.t, "zfs", "set", "quota="+strconv.FormatInt(quotaBytes, 10), h.parent)
	step(h.t, os.WriteFile(filepath.Join(h.root, "csi", rand.Text()), make([]byte, 128<<10), 0o600))
	if realhost.Sh(h.t, "zpool", "sync", pool); bytesOf(h.t, "used", h.parent) <= quotaBytes {
		h.t.Fatal("the parent is within its quota")
	}
}

func TestPoolOverItsQuotaKeepsAVolumeWithRebind(t *testing.T) {
	h := startRebindHost(t, "quota", 256*mib)
	setQuota := func(value string) { realhost.Sh(t, "zfs", "set", "quota="+value, h.parent) }
	realhost.Sh(t, "zfs", "create", "-u", "-o", "refreservation=90M", h.parent+"/ballast")
	share := h.claim(volume.NFS)
	data := func() string { return filepath.Join(h.root, "csi", share.word, filepath.Base(share.data())) }
	write(t, data(), strings.Repeat("x", 4*mib))
	wantRefusal := func() {
		t.Helper()
		wantCode(t, "the deletion", share.tryRemove(), "--rebind=false", codes.ResourceExhausted)
	}

	t.Log("ZFS would rename the volume, but the pool would evict it.")
	realhost.Sh(t, "zpool", "sync", filepath.Dir(h.parent))
	setQuota(strconv.FormatInt(bytesOf(t, "used", h.parent)+mib/2, 10))
	wantRefusal()
	t.Log("ZFS would refuse the rename.")
	h.exceedQuota()
	wantRefusal()
	setQuota("none")
	share.remove()
	share = h.claim(volume.NFS)
	share.use(func() { wantText(t, share.data(), "xxxx") })

	t.Log("The trash makes room.")
	old := creation("old", volume.NFS, 16*mib, asFilesystem(""))
	old.Parameters["keepDeleted"] = "7d"
	other := newVol(t, inV1(daemonConn{h.Daemon}), old)
	write(t, filepath.Join(h.root, "csi", other.word, "data"), strings.Repeat("x", 4*mib))
	other.remove()
	h.exceedQuota()
	share.remove()
	if list := must[string](t, "tarn trash list")(h.Command(soon(t), "trash", "list")); !strings.Contains(list, "shop/nfs") || strings.Contains(list, "p/old") {
		t.Errorf("the trash has\n%s", list)
	}

	t.Log("The remedy gives the volume up.")
	setQuota("none")
	share = h.claim(volume.NFS)
	h.exceedQuota()
	wantRefusal()
	must[string](t, "tarn protect")(h.Command(soon(t), "protect", share.id, "--rebind=false"))
	share.remove()
}
