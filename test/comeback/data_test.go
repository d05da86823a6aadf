//go:build guest

package comeback

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// A version is the word that fills a volume's data. All have eight letters, so that none spans two sectors.
type version string

const (
	// initial is synced by the old pod before the cut.
	initial version = "initial."
	// stale is written by the old pod after the cut, and must never arrive.
	stale version = "STALE!!!"
	// newer is what the volume holds when it returns to the node.
	newer version = "newer..."
	// final is written by the new pod.
	final version = "final..."
)

const dataBytes = 256 << 10

func (ver version) data() []byte { return bytes.Repeat([]byte(ver), dataBytes/len(ver)) }

// files returns the paths that hold a version, below a mount point or in a raw disk. The first is the same for all versions.
// The second differs, so that an old directory or journal shows too.
func (k kind) files(root string, ver version) []string {
	if k.block {
		return []string{root}
	}
	return []string{filepath.Join(root, "data"), filepath.Join(root, string(ver))}
}

// write overwrites the data in place, and syncs it.
func (k kind) write(root string, ver version) error {
	return bounded(func() error {
		for _, path := range k.files(root, ver) {
			f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
			if err != nil {
				return err
			}
			_, err = f.Write(ver.data())
			if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
				return err
			}
		}
		return nil
	})
}

// check reads through the page cache like a pod, so a stale cache fails it too.
func (k kind) check(root string, want version) error {
	return bounded(func() error {
		for _, path := range k.files(root, want) {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			got := make([]byte, dataBytes)
			_, err = io.ReadFull(f, got)
			if err := errors.Join(err, f.Close()); err != nil {
				return err
			}
			if !bytes.Equal(got, want.data()) {
				return fmt.Errorf("%s starts with %q and ends with %q, want only %q", path, got[:len(want)], got[dataBytes-len(want):], want)
			}
		}
		return nil
	})
}

func (v *volume) mountpoint() string {
	return strings.TrimSpace(realhost.Sh(v.t, "zfs", "get", "-H", "-o", "value", "mountpoint", v.dataset()))
}

// zvol returns the device on the host. It does not wait for udev to settle, because udev may be reading a disk that is cut off.
func (v *volume) zvol() string {
	link := "/dev/zvol/" + v.dataset()
	poll.Retry(v.t, link, func() error {
		_, err := os.Stat(link)
		return err
	})
	return link
}

// onHost gives a function the unpublished volume on the storage host, like a local pod.
func (v *volume) onHost(use func(root string) error) {
	v.t.Helper()
	if !v.isDisk() {
		must(v.t, use(v.mountpoint()))
		return
	}
	device := v.zvol()
	if v.block {
		must(v.t, use(device))
		return
	}
	// The node's mount has the same UUID, and is in the same kernel.
	root, options := v.t.TempDir(), map[string]string{"xfs": "nouuid"}[v.fsType]
	must(v.t, unix.Mount(device, root, v.fsType, 0, options))
	must(v.t, errors.Join(use(root), unix.Unmount(root, 0)))
}

// content summarizes what the storage host has of a volume.
type content struct {
	checksum   uint32
	staleBytes int
}

func (c *content) Write(p []byte) (int, error) {
	c.checksum = crc32.Update(c.checksum, crc32.IEEETable, p)
	c.staleBytes += bytes.Count(p, []byte(stale)) * len(stale)
	return len(p), nil
}

// stored reads each byte of the zvol, or each file of the dataset.
func (v *volume) stored() (c content) {
	v.t.Helper()
	if !v.isDisk() {
		root := os.DirFS(v.mountpoint())
		names, err := fs.Glob(root, "*")
		must(v.t, err)
		for _, name := range names {
			data, err := fs.ReadFile(root, name)
			must(v.t, err)
			_, err = c.Write(append(data, name...))
			must(v.t, err)
		}
		return c
	}
	// A target writes past the page cache of the zvol. Direct reads need an aligned buffer.
	f, err := os.OpenFile(v.zvol(), os.O_RDONLY|unix.O_DIRECT, 0)
	must(v.t, err)
	buffer, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	must(v.t, err)
	_, err = io.CopyBuffer(&c, struct{ io.Reader }{f}, buffer)
	must(v.t, errors.Join(err, unix.Munmap(buffer), f.Close()))
	return c
}

func (v *volume) wantStored(want content, when string) {
	v.t.Helper()
	if got := v.stored(); got != want {
		v.t.Fatalf("the volume has changed %s, and has %d bytes of the old writer", when, got.staleBytes)
	}
}

// wantIntact checks the unpublished volume on the storage host.
func (v *volume) wantIntact(want version) {
	v.t.Helper()
	if n := v.stored().staleBytes; n > 0 {
		v.t.Fatalf("the volume has %d bytes of the old writer", n)
	}
	switch v.fsType {
	case "ext4":
		realhost.Sh(v.t, "e2fsck", "-fn", v.zvol())
	case "xfs":
		realhost.Sh(v.t, "xfs_repair", "-n", v.zvol())
	}
	v.onHost(func(root string) error { return v.check(root, want) })
}
