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
	const node, volumeDir, copying = "192.0.2.1", "/proc", "Name:\tcopy thread\nPid:\t71\nPPid:\t2\n" // any mount point will do
	for name, c := range map[string]struct {
		address, stateOn, status string
		endsSoon                 bool
		want                     error
	}{
		"a long copy":             {address: node, stateOn: volumeDir, status: copying, want: fault.Unavailable},
		"a short copy":            {address: node, stateOn: volumeDir, status: copying, endsSoon: true},
		"files on another volume": {address: node, stateOn: "/", status: copying},
		"files of another node":   {address: "192.0.2.2", stateOn: volumeDir, status: copying},
		"a process with the name": {address: node, stateOn: volumeDir, status: "Name:\tcopy thread\nPid:\t71\nPPid:\t25\n"},
		"another kernel thread":   {address: node, stateOn: volumeDir, status: "Name:\tnfsd\nPid:\t71\nPPid:\t2\n"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				paths := PathsBelow(t.TempDir())
				h := host{t, &Releaser{caches{paths.Proc}}}
				h.client("1", c.address+":754", c.stateOn)
				thread := filepath.Join(h.proc, "71/status")
				h.write(thread, c.status)
				if c.endsSoon {
					time.AfterFunc(copyTimeout/2, func() {
						h.write(thread, "")
						h.write(filepath.Join(h.proc, "72/status"), copying) // a later copy is another node's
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
