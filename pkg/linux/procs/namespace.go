package procs

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

func namespaceOf(task string) (string, error) { return os.Readlink(task + "/ns/mnt") }

// HostNamespaces returns the mount namespaces of the caller and of PID 1. They differ if the caller runs in a pod.
func (r Reader) HostNamespaces() ([]string, error) {
	own, ownErr := namespaceOf(r.Dir + "/self")
	first, firstErr := namespaceOf(r.dirOf(1))
	return []string{own, first}, errors.Join(ownErr, firstErr)
}

// HostMounts returns the mount tables of the caller and of PID 1.
func (r Reader) HostMounts() (own, first []mount.Info, err error) {
	if own, err = mount.TableOf(r.Dir + "/self"); err == nil {
		first, err = mount.TableOf(r.dirOf(1))
	}
	return own, first, err
}

// Mounts returns all mounts of a process's namespace, including those outside its chroot.
func (r Reader) Mounts(p Process) ([]mount.Info, error) {
	return inNamespace(r, p, "the mounts", func() ([]mount.Info, error) {
		if root, err := os.Readlink(p.task + "/root"); err != nil {
			return nil, err
		} else if root == "/" {
			return mount.TableOf(p.task)
		}
		return r.mountsFromWithin(p.task)
	})
}

// WalkMounts calls visit with the mount tables that the processes have, and with the first process of each. It reads
// one table for each namespace and root, because a chroot hides mounts. It omits the processes that have exited.
func (r Reader) WalkMounts(ctx context.Context, visit func(pid int, table []mount.Info, err error)) error {
	seen := map[[2]string]bool{}
	return r.Walk(ctx, nil, func(p Process, err error) {
		var table []mount.Info
		if err == nil {
			view := [2]string{p.Namespace, link{path: p.task + "/root"}.target()}
			if seen[view] {
				return
			}
			// All these files wait for the same lock (m_start in fs/namespace.c), so they share one timeout.
			table, err = bounded(r, r.Dir+"/*/mountinfo", func() ([]mount.Info, error) { return mount.TableOf(p.task) })
			now, nowErr := namespaceOf(p.task)
			seen[view] = errors.Join(err, nowErr) == nil && now == p.Namespace
		}
		if !IsGone(err) {
			visit(p.PID, table, err)
		}
	})
}

func (r Reader) mountsFromWithin(task string) (table []mount.Info, _ error) {
	err := run.OnOwnThread(func() error {
		thread, err := os.Open(r.Dir + "/thread-self")
		if err != nil {
			return err
		}
		defer thread.Close() //nolint:errcheck // opened for reading
		namespace, err := os.Open(task + "/ns/mnt")
		if err != nil {
			return err
		}
		defer namespace.Close() //nolint:errcheck // opened for reading
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return err
		}
		if err := errors.Join(unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNS), thread.Chdir()); err != nil {
			return err
		}
		table, err = mount.TableOf(".")
		return err
	})
	return table, err
}

// DeviceNodes returns the numbers of the block devices in the first two levels of a process's /dev, by their paths.
func (r Reader) DeviceNodes(p Process) (map[string]uint64, error) {
	return inNamespace(r, p, "/dev", func() (map[string]uint64, error) {
		direct, directErr := filepath.Glob(p.task + "/root/dev/*")
		nested, nestedErr := filepath.Glob(p.task + "/root/dev/*/*")
		nodes := map[string]uint64{}
		for _, path := range append(direct, nested...) {
			if file, ok := StatCached(path, unix.AT_SYMLINK_NOFOLLOW); ok && blockDeviceOf(file) != 0 {
				nodes[path[len(p.task+"/root"):]] = blockDeviceOf(file)
			}
		}
		return nodes, errors.Join(directErr, nestedErr)
	})
}

// inNamespace reads a fact of a process's namespace. It fails if the process has exited or has left the namespace
// since its inspection, because the result would then prove nothing about the other processes there.
func inNamespace[T any](r Reader, p Process, what string, read func() (T, error)) (T, error) {
	fact, err := bounded(r, what+" of "+p.Namespace, read)
	if err != nil {
		return fact, err
	}
	now, err := namespaceOf(p.task)
	if err == nil && now != p.Namespace {
		err = ErrMoved
	}
	return fact, err
}

// ErrMoved means that a process has entered another mount namespace since its inspection, as a starting container does.
var ErrMoved = errors.New("the process has changed its mount namespace")
