//go:build guest

package cases

import (
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// A value that imitates a volume's tarn:name neither closes the volume nor fakes its deletion.
func TestPropertyValueCannotHideAVolume(t *testing.T) {
	v := newNFS(t, newAPI(), "imitated")
	v.publish()
	realhost.Sh(t, "zfs", "set", "org.example:note=x\tlocal\n"+v.dataset()+"\ttarn:name\tforged", v.dataset())
	killAndRestart(t, host.Daemon)
	if got := exportsOf(t, property(t, "mountpoint", v.dataset())); len(got) == 0 {
		t.Error("the reconcile removed the export")
	}
	v.unpublish()
	v.remove()
	if realhost.Run("zfs", "list", v.dataset()) == nil {
		t.Error("DeleteVolume succeeded and the dataset remains")
	}
}
