//go:build guest

package zfs_test

import (
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func TestGuestPeekIgnoresAHiddenFilesystem(t *testing.T) {
	w := guestWorld(t)
	name, dir := w.mounted("v")
	realhost.Sh(t, "mount", "-t", "tmpfs", "cover", dir)
	defer realhost.Sh(t, "umount", dir)
	_, known, err := w.PeekAvailable(t.Context(), name)
	w.works(err)
	equal(w, "the space is known", known, false)
}
