//go:build guest

package cases

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

var savepointName = regexp.MustCompile(`tarn-auto\.\S+`)

// savepoints returns the snapshots of the kind rebind from `tarn snapshots`.
func (h *rebindHost) savepoints(claim string) (names []string) {
	h.t.Helper()
	for line := range strings.Lines(must[string](h.t, "tarn snapshots")(h.Command(soon(h.t), "snapshots", claim))) {
		if name := savepointName.FindString(line); name != "" && strings.Contains(line, " rebind ") {
			names = append(names, name)
		}
	}
	return names
}

func (v *vol) use(work func()) {
	v.up()
	work()
	v.nodeUnpublish()
	v.unstage()
	v.unpublish()
}

// The test follows "Undo what a new pod did" in docs/rebind.md.
func TestRebindCanBeUndone(t *testing.T) {
	h := startRebindHost(t, "undo", 128*mib)
	for _, protocol := range []string{volume.NFS, volume.ISCSI} {
		v, claim := h.claim(protocol), "shop/"+protocol
		v.use(func() { write(t, v.data(), "orders") })
		v.remove()
		v = h.claim(protocol)
		v.use(func() { write(t, v.data(), "initdb") })

		names := h.savepoints(claim)
		if len(names) != 1 {
			t.Fatalf("%s has the snapshots %q, want that of its rebind", claim, names)
		}
		must[string](t, "tarn rollback")(h.Command(soon(t), "rollback", claim, names[0], "--yes"))
		v.use(func() {
			wantText(t, v.data(), "orders")
			write(t, v.data(), "initdb")
		})

		t.Log("A second rebind leaves the first snapshot.")
		h.claim(protocol)
		if all := h.savepoints(claim); len(all) != 2 || all[0] != names[0] {
			t.Fatalf("%s has the snapshots %q, want %s and another", claim, all, names[0])
		}
		printed := must[string](t, "tarn clone")(h.Command(soon(t), "clone", claim, names[0]))
		if protocol == volume.NFS {
			wantText(t, filepath.Join(h.root, "csi", regexp.MustCompile(`clone-[0-9a-f]+`).FindString(printed), filepath.Base(v.data())), "orders")
		}
	}
}

func TestFullPoolEndsASavepointBeforeADeletedVolume(t *testing.T) {
	h := startRebindHost(t, "floor", 256*mib)
	share := h.claim(volume.NFS)
	share.use(func() { write(t, share.data(), strings.Repeat("x", 8*mib)) })
	share = h.claim(volume.NFS)
	share.use(func() { step(t, os.Truncate(share.data(), 0)) })
	disk := h.claim(volume.ISCSI)
	disk.use(func() { write(t, disk.data(), strings.Repeat("x", 4*mib)) })
	disk.remove()
	realhost.Sh(t, "zfs", "create", "-u", "-o", "refreservation=90M", h.parent+"/ballast")
	realhost.Sh(t, "zpool", "sync", "floor")

	// The quota leaves a share of the pool's size free.
	leave := func(perMille int64) {
		realhost.Sh(t, "zfs", "set", "quota="+strconv.FormatInt(bytesOf(t, "used", h.parent)*1000/(1000-perMille), 10), h.parent)
	}
	leave(80)
	thick := creation("thick", volume.NFS, bytesOf(t, "available", h.parent)-mib/2, asFilesystem(""))
	thick.Parameters["thin"] = "false"
	_, err := disk.p.CreateVolume(soon(t), thick)
	wantCode(t, "a thick volume", err, "deleted volumes with rebind", codes.ResourceExhausted)
	if len(h.savepoints("shop/nfs")) != 1 {
		t.Fatal("the snapshot has ended above the floor")
	}
	leave(5)
	poll.Within(rpcTimeout).Until(t, "the end of the snapshot", func() bool { return len(h.savepoints("shop/nfs")) == 0 })
	realhost.Sh(t, "zpool", "wait", "-t", "free", "floor")
	disk = h.claim(volume.ISCSI)
	disk.use(func() { wantText(t, disk.data(), "xxxx") })
}
