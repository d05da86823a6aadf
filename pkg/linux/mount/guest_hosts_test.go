//go:build guest

package mount

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// breakTool replaces a tool by a script that fails with a message.
func breakTool(t *testing.T, tool, message string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, tool), []byte("#!/bin/sh\necho '"+message+"' >&2\nexit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// The new root has neither dd nor this program, like the host of a container.
func TestGuestReadAfterChroot(t *testing.T) {
	m, f := guestTools(t)
	if root := os.Getenv("TARN_TEST_ROOT"); root != "" {
		if err := unix.Chroot(root); err != nil {
			t.Fatal(err)
		}
		sample, err := f.read(guestContext(t), os.Getenv("TARN_TEST_DEVICE"), uncachedMode(true), probeRegions(16*mib)...)
		if err != nil || !sample.NonZero {
			t.Fatalf("the last byte was not found: %v", err)
		}
		return
	}
	_, device := zvol(t, 16*mib)
	put(t, device, "x", 16*mib-1)
	root := mountpoint(t, m)
	realhost.Sh(t, "mount", "-t", "tmpfs", "tmpfs", root)
	for _, dir := range []string{"/proc", "/dev"} {
		realhost.Sh(t, "mount", "--mkdir", "--bind", dir, root+dir)
		t.Cleanup(func() { realhost.Sh(t, "umount", root+dir) })
	}
	child := exec.CommandContext(guestContext(t), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "TARN_TEST_ROOT="+root, "TARN_TEST_DEVICE="+device)
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestGuestNewFilesystemsArePortable(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "mke2fs.conf")
	write(t, conf, "[fs_types]\next4 = {\nfeatures = has_journal,extent,metadata_csum,metadata_csum_seed,orphan_file\n}\nsmall = {\ninode_size = 256\n}\n")
	t.Setenv("MKE2FS_CONFIG", conf)
	_, f := guestTools(t)
	for fsType, c := range map[string]struct{ show, want, unwanted []string }{
		"ext4": {[]string{"dumpe2fs", "-h"}, []string{"has_journal", "metadata_csum", "64bit", "resize_inode"}, []string{"orphan_file", "metadata_csum_seed"}},
		"xfs":  {[]string{"xfs_db", "-rcinfo"}, []string{"crc=1", "nrext64=0", "rmapbt=0"}, []string{"exchange=1", "parent=1", "metadir=1"}},
	} {
		device := fakeTools(t.TempDir()).volume(t, 300*mib)
		if err := f.probeAndFormat(guestContext(t), device, fsType); err != nil {
			t.Fatal(err)
		}
		features := realhost.Sh(t, c.show[0], c.show[1], device)
		for want, names := range map[bool][]string{true: c.want, false: c.unwanted} {
			for _, name := range names {
				if strings.Contains(features, name) != want {
					t.Errorf("%s: want %s to be %v:\n%s", fsType, name, want, features)
				}
			}
		}
	}
}

func TestGuestGrowWhereResize2fsCannotOpenTheDevice(t *testing.T) {
	ctx := guestContext(t)
	m, f := guestTools(t)
	_, below := zvol(t, 257*mib)
	// With both sizes, the last MiB is too small for a block group.
	disk := newDM(t, fmt.Sprintf("0 %d linear %s 0", 129*mib/512, below))
	if err := f.probeAndFormat(ctx, disk.device, "ext4"); err != nil {
		t.Fatal(err)
	}
	dir := mountpoint(t, m)
	if _, err := m.Mount(ctx, disk.device, dir, "ext4", nil, nil); err != nil {
		t.Fatal(err)
	}
	grow := func(want bool, resize2fsError string) {
		t.Helper()
		breakTool(t, "resize2fs", resize2fsError)
		if grew, err := f.Grow(ctx, disk.device, dir, Geometry{}); err != nil || grew != want {
			t.Errorf("Grow = %v, %v, want %v", grew, err, want)
		}
	}
	grow(false, "must not run")
	disk.load(fmt.Sprintf("0 %d linear %s 0", 257*mib/512, below))
	grow(true, "open: Device or resource busy while opening "+disk.device)
	grow(false, "must not run")
}
