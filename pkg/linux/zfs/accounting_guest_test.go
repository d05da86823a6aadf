//go:build guest

package zfs_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// The first mount of an encrypted copy must find the accounting complete, or the kernel can
// crash. The test reads a snapshot, because a query of the filesystem would start the accounting.
func TestGuestEncryptedCopyIsAccounted(t *testing.T) {
	w := guestWorld(t)
	ctx := t.Context()
	w.must(w.admin.Make(w.at("v")), w.admin.Write(w.at("v"), 1<<20), w.admin.TakeSnapshot(w.at("v@s")))
	w.must(w.Copy(ctx, w.at("v@s"), zfs.Spec{Name: w.at("c"), Key: zfs.NewKey()}), w.admin.TakeSnapshot(w.at("c@after")))
	objects := func(snapshot string) string {
		return strings.TrimSpace(realhost.Sh(t, "zfs", "get", "-Hp", "-o", "value", "userobjused@0", w.at(snapshot)))
	}
	if dir, mounted, err := w.MountedAt(ctx, w.at("c")); mounted || err != nil {
		t.Errorf("the copy is still mounted at %q: %v", dir, err)
	}
	if realhost.Sh(t, "cat", "/sys/module/zfs/version") >= "2.4" {
		t.Skip("OpenZFS 2.4 finishes the accounting only at the first writable mount; the crash was fixed in 2.2.5")
	}
	if got, want := objects("c@after"), objects("v@s"); got != want || got == "-" {
		t.Errorf("root owns %s objects in the copy and %s in the source", got, want)
	}
}
