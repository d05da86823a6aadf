//go:build guest

package cases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// A trim returns the space of deleted files and keeps the other files. Afterwards, the storage host
// still forbids formatting the disk.
func TestTrimReturnsSpace(t *testing.T) {
	const pages, deleted = "127.0.0.1:19871", 8 * mib
	d := ownDaemon(t, "trim", "--trim-interval", "2s", "--http-address", pages)
	for _, fsType := range []string{"ext4", "xfs"} {
		// The filesystem needs several steps.
		v := newVol(t, inV1(daemonConn{d}), creation("trim-"+fsType, "iscsi", 1200*mib, asFilesystem(fsType)))
		zvol := host.Pool.Name + "/trim/" + v.word
		// ext4 zeroes its inode tables in the background, which would hide the freed space. With zle, zeros take no space.
		realhost.Sh(t, "zfs", "set", "compression=zle", zvol)
		stored := func() int64 {
			realhost.Sh(t, "zpool", "sync", host.Pool.Name)
			return bytesOf(t, "logicalreferenced", zvol)
		}
		trims := func() float64 { return metric(t, pages, `tarn_node_trims_total{result="ok"}`) }
		before := trims()
		v.up()
		large := filepath.Join(v.target(), "large")
		write(t, large, strings.Repeat("x", deleted))
		write(t, v.data(), "kept")
		full := stored()
		step(t, os.Remove(large))
		realhost.Sh(t, "sync", "--file-system", v.target())
		poll.Until(t, "the space is back", func() bool { return stored() < full-deleted*3/4 })
		poll.Until(t, "the trim is counted", func() bool { return trims() > before })

		v.nodeUnpublish()
		v.unstage()
		v.unpublish()
		v.up()
		wantText(t, v.data(), "kept")
		if v.info[volume.KeyFormat] == "" {
			t.Errorf("the publish context %v allows formatting", v.info)
		}
		v.down()
	}
	if failed := metric(t, pages, `tarn_node_trims_total{result="failed"}`); failed > 0 {
		t.Errorf("%v trims failed", failed)
	}
}
