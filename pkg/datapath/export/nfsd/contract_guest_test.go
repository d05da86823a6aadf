//go:build guest

package nfsd_test

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

var pool = realhost.Pool{Name: "tarn-nfs-test", Bytes: 256 << 20, Mountpoint: "a b"}

func TestMain(m *testing.M) { os.Exit(pool.Run(m, clean, realhost.Nothing)) }

// clean removes the leftovers of a killed test run.
func clean() error {
	_ = realhost.Run("umount", "-a", "-l", "-t", "nfs4")
	return errors.Join(realhost.Run("exportfs", "-ua"), realhost.Run("exportfs", "-r"))
}

// guestHost is the guest's NFS server.
type guestHost struct{ *run.Runner }

func newGuestHost() guestHost {
	log := logrus.New()
	log.SetOutput(io.Discard)
	return guestHost{run.New(log)}
}

func (guestHost) Paths() nfsd.Paths           { return nfsd.HostPaths }
func (guestHost) Exports() string             { return "/etc/exports" }
func (guestHost) ByHand(args ...string) error { return realhost.Run("exportfs", args...) }

func (guestHost) StartServer() error {
	return errors.Join(realhost.Run("exportfs", "-r"), realhost.Run("rpc.nfsd", "8"))
}

func (guestHost) StopServer() error {
	return errors.Join(realhost.Run("rpc.nfsd", "0"), realhost.Run("exportfs", "-ua"))
}

func (guestHost) StartMountd() error {
	if exec.Command("pgrep", "-x", "rpc.mountd").Run() == nil {
		return nil
	}
	return realhost.Run("rpc.mountd")
}

func (guestHost) StopMountd() error {
	err := realhost.Run("pkill", "-x", "rpc.mountd")
	return errors.Join(err, poll.Wait(context.Background(), "the end of rpc.mountd", poll.Done(func() (bool, error) {
		return exec.Command("pgrep", "-x", "rpc.mountd").Run() != nil, nil
	})))
}

// guestWorld empties the export table before and after the test.
func guestWorld(t *testing.T) *world {
	w := newWorld(t, newGuestHost(), filepath.Join(t.TempDir(), "a b"))
	w.must(os.MkdirAll("/etc/exports.d", 0o755))
	t.Cleanup(func() {
		files, err := filepath.Glob("/etc/exports.d/*.exports")
		w.must(err)
		for _, f := range files {
			w.must(os.Remove(f))
		}
		if table, err := os.ReadFile(w.host.Paths().Etab); err != nil || len(table) > 0 {
			w.must(realhost.Run("exportfs", "-r"))
		}
	})
	return w
}
