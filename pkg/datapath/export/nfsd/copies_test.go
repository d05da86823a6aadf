package nfsd

import (
	"errors"
	"net/netip"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

func TestOnlyANodeWithOpenFilesWaitsForCopies(t *testing.T) {
	const node, volumeDir, copying = "192.0.2.1", "/proc", "71 (copy thread) D 2 0 0" // any mount point will do
	for name, c := range map[string]struct {
		address, stateOn, stat string
		endsSoon               bool
		want                   error
	}{
		"a long copy":                 {address: node, stateOn: volumeDir, stat: copying, want: fault.Unavailable},
		"a short copy":                {address: node, stateOn: volumeDir, stat: copying, endsSoon: true},
		"files on another volume":     {address: node, stateOn: "/", stat: copying},
		"files of another node":       {address: "192.0.2.2", stateOn: volumeDir, stat: copying},
		"a process with the name":     {address: node, stateOn: volumeDir, stat: "71 (copy thread) S 25 0 0"},
		"a name that imitates a line": {address: node, stateOn: volumeDir, stat: "71 (copy thread) S ) S 25 0 0"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				paths := PathsBelow(t.TempDir())
				h := host{t, &Releaser{caches{paths.Proc}}}
				h.client("1", c.address+":754", c.stateOn)
				thread := filepath.Join(h.proc, "71/stat")
				h.write(thread, c.stat)
				if c.endsSoon {
					time.AfterFunc(copyTimeout/2, func() {
						h.write(thread, "")
						h.write(filepath.Join(h.proc, "72/stat"), copying) // a later copy is another node's
					})
				}
				err := New(nil, paths, "main", quiet.Logger()).AwaitCopies(t.Context(), export.Volume{Source: volumeDir}, []netip.Addr{netip.MustParseAddr(node)})
				if !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}
