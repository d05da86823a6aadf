//go:build guest

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// Readers on several nodes cannot disturb each other, because none of them
// changes the disk. A clean filesystem needs no overlay.
func TestGuestAReaderLeavesTheDiskUnchanged(t *testing.T) {
	g := newGuest(t)
	for _, c := range clones() {
		writer := g.disk(c, "")
		must(t, writer.stage())
		must(t, writer.use(writer.staging, "synced"))
		realhost.Sh(t, "zfs", "snapshot", writer.dataset+"@dirty")
		must(t, writer.unstage())
		realhost.Sh(t, "zfs", "snapshot", writer.dataset+"@clean")
		for _, snapshot := range []string{"dirty", "clean"} {
			v := g.disk(with(c, volume.MultiNodeReaderOnly), writer.dataset+"@"+snapshot)
			v.context.ReadOnly = true
			v.open(v.grant())
			written := func() string {
				realhost.Sh(t, "zpool", "sync", pool.Name)
				return realhost.Sh(t, "zfs", "get", "-Hp", "written", v.dataset)
			}
			before := written()
			must(t, v.stage())
			if text, err := os.ReadFile(filepath.Join(v.staging, "file")); err != nil || string(text) != "synced" {
				t.Errorf("%s %s: read %q, %v", snapshot, c, text, err)
			}
			if source := realhost.Sh(t, "findmnt", "-no", "SOURCE", v.staging); strings.Contains(source, "overlay") != (snapshot == "dirty") {
				t.Errorf("%s %s is mounted from %s", snapshot, c, source)
			}
			g.loseState()
			must(t, v.unstage())
			v.wantGone()
			if after := written(); after != before {
				t.Errorf("the disk changed from %s to %s", before, after)
			}
		}
	}
}
