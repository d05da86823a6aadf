package node

import (
	"context"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

func (e *env) initiator() fakenode.SweepingInitiator {
	return fakenode.SweepingInitiator{Initiator: fakenode.Initiator{Node: e.Node}}
}

// lines counts the mounts at a path.
func (e *env) lines(path string) int {
	n, err := e.Mounted(path)
	must(e.t, err)
	return n
}

// fakeHost adds Usage to the fake node, which makes it a Host.
type fakeHost struct{ *fakenode.Node }

// rootBytes is the size of the node's own disk.
const rootBytes = 1 << 40

// Usage reports the node's own disk if nothing is mounted at path, as statfs(2) does.
func (h fakeHost) Usage(ctx context.Context, path string) (Usage, error) {
	size := int64(rootBytes)
	mounts, err := h.Mounted(path)
	if mounts > 0 {
		size, err = h.FilesystemBytes(ctx, path)
	}
	return Usage{Bytes: Amount{Total: size, Available: size}}, err
}

// watchedDisk changes real files as side effects of the fake node, so tests can
// inject faults into them. It refuses to remove a mount point.
type watchedDisk struct {
	hostDisk
	*fakenode.Node
}

func (d watchedDisk) guard(what string, fn func() error) error {
	d.Mu.Lock()
	defer d.Mu.Unlock()
	return d.Effect(what, fn)
}

func (d watchedDisk) Write(name string, data []byte) error {
	return d.guard("write record", func() error {
		// Like atomicfile.Replace but without fsync, which these tests do not need.
		if err := os.WriteFile(name+".new", data, 0o600); err != nil {
			return err
		}
		return os.Rename(name+".new", name)
	})
}

func (d watchedDisk) Erase(name string) error {
	return d.guard("erase record", func() error { return os.RemoveAll(name) })
}

func (d watchedDisk) mkdir(path string) error {
	return d.guard("mkdir", func() error { return d.hostDisk.mkdir(path) })
}

func (d watchedDisk) mkfile(path string) error {
	return d.guard("mkfile", func() error { return d.hostDisk.mkfile(path) })
}

func (d watchedDisk) rmdir(path string) error {
	return d.guard("rmdir", func() error {
		if _, mounted := d.Top(path); mounted {
			d.Violation("rmdir of the mount point %s", path)
			return &os.PathError{Op: "rmdir", Path: path, Err: unix.EBUSY}
		}
		return d.hostDisk.rmdir(path)
	})
}

func (d watchedDisk) rmfile(path string) error {
	return d.guard("rmfile", func() error {
		if _, mounted := d.Top(path); mounted {
			d.Violation("unlink of the mount point %s", path)
			return &os.PathError{Op: "unlink", Path: path, Err: unix.EBUSY}
		}
		return d.hostDisk.rmfile(path)
	})
}
