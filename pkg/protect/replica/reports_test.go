//go:build guest && long

package replica_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// This file has situations from the bug reports of other projects, and the mistakes of administrators.

// newest returns the full name of a volume's newest snapshot.
func (h *host) newest(name string) string {
	snapshots := h.tree().Find(name).Snapshots
	return snapshots[len(snapshots)-1].Name
}

// withFile opens the data of a volume without truncating it.
func (h *host) withFile(name string, fn func(*os.File) error) {
	h.storage.(realPool).open(h.child(name), 0, func(path string) {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		h.must(err)
		h.must(errors.Join(fn(f), f.Close()))
	})
}

// See https://github.com/openzfs/zfs/pull/18663.
func TestReportOfARaisedRecordSize(t *testing.T) {
	a, b := newRealHosts(t)
	sizes := map[string]int{"large": 1 << 20, "small": 100 << 10, "early": 100 << 10}
	for name, size := range sizes {
		a.create(name)
		a.set(name, "recordsize=16384")
		a.write(name, noise()[:size])
	}
	a.set("early", "recordsize=131072 tarn:mixed-records=yes") // as ModifyVolume and the manual do
	a.must(a.pool.Sync(t.Context()))
	for name, size := range sizes {
		a.set(name, "recordsize=131072")
		a.withFile(name, func(f *os.File) error { return f.Truncate(0) })
		realhost.Sh(t, "zpool", "sync", "sender")
		a.write(name, noise()[:size])
	}
	a.must(a.migrate(t.Context(), time.Hour))
	for name := range sizes {
		b.withFile(name, func(f *os.File) error {
			_, err := f.WriteAt([]byte("changed"), 100)
			return err
		})
	}
	b.must(b.pool.Sync(t.Context()))
	for name := range sizes {
		if a.Read(a.child(name)) != b.Read(b.child(name)) {
			t.Errorf("the copy of %s has other data", name)
		}
	}
}

// See https://github.com/openzfs/zfs/issues/12601.
func TestReportOfARefusedProperty(t *testing.T) {
	a, b := newRealHosts(t, "-o", "feature@large_blocks=disabled", "-O", "sync=disabled")
	a.create("share")
	a.set("share", "recordsize=1048576 refquota=8388608")
	a.must(a.SetAll(t.Context(), a.parent, settings("recordsize=1048576")))
	wantError(t, a.pool.Sync(t.Context()), "recordsize")
	b.promote()
	b.wantValues(b.parent, "sync=standard")
	b.wantValues(b.child("share"), "refquota=8388608 sharenfs=off")
	b.wantData("share", "share")
}

// See https://github.com/psy0rz/zfs_autobackup/issues/92.
func TestReportOfAQuotaThatSnapshotsFill(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("share")
	a.write("share", strings.Repeat(noise(), 4))
	a.must(a.pool.Sync(t.Context()))
	b.snapshot("share@foreign")
	a.write("share", "small")
	a.must(a.pool.Sync(t.Context()))
	realhost.Sh(t, "zpool", "sync", "sender")
	a.set("share", "quota=3145728")
	a.write("share", "within the quota")
	wantError(t, a.pool.Sync(t.Context()), "quota=3145728")
	b.wantData("share", "within the quota")
	b.must(b.Destroy(t.Context(), b.child("share@foreign")))
	a.sync()
}

// See https://github.com/jimsalterjrs/sanoid/issues/184.
func TestReportOfAReusedSnapshotName(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("share")
	a.snapshot("share@s")
	a.must(a.pool.Sync(t.Context()))
	b.Hold(b.child("share@s"))
	a.must(a.Destroy(t.Context(), a.child("share@s")))
	a.write("share", "newer")
	a.snapshot("share@s")
	a.sync()
	a.wantStreams(0, 2, 0)
}

// See https://github.com/oetiker/znapzend/issues/503.
func TestReportOfAPromotedClone(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("share")
	a.snapshot("share@s")
	a.clone("share@s", "clone")
	a.must(a.pool.Sync(t.Context()))
	a.must(a.Promote(t.Context(), a.child("clone")))
	a.write("share", "newer")
	a.sync()
	a.remove("share")
	a.sync()
	b.wantDiverged()
}

// See https://github.com/jimsalterjrs/sanoid/issues/945.
func TestReportOfALongProperty(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("share")
	s := zfs.Setting{Name: "org.zfsbootmenu:commandline", Value: strings.Repeat("ro psi=1 'a,b'\t\"ä\"\n", 300)}
	a.must(errors.Join(a.SetAll(t.Context(), "sender", []zfs.Setting{s}), a.SetAll(t.Context(), a.child("share"), []zfs.Setting{s})))
	a.must(a.pool.Sync(t.Context()))
	b.promote()
	for _, name := range []string{b.parent, b.child("share")} {
		d, err := b.Get(t.Context(), name)
		if got, _ := d.Own(s.Name); err != nil || got != s.Value {
			t.Errorf("%s has %d of %d bytes: %v", name, len(got), len(s.Value), err)
		}
	}
}

// See https://github.com/jimsalterjrs/sanoid/issues/694.
func TestReportOfABackupThatReadsTheStandby(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("share")
	a.write("share", strings.Repeat(noise(), 3))
	a.must(a.pool.Sync(t.Context()))
	a.write("share", "newer")
	b.must(b.Send(t.Context(), zfs.SendSpec{Snapshot: b.newest("share")}, func(stream io.Reader) error {
		_, err := io.CopyN(io.Discard, stream, 1024)
		b.must(err)
		a.must(a.pool.Sync(t.Context()))
		b.wantData("share", "newer")
		_, err = io.Copy(io.Discard, stream)
		return err
	}))
	a.sync()
}

// See https://github.com/openzfs/zfs/issues/3490.
func TestReportOfAMountedStandby(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("share")
	a.must(a.pool.Sync(t.Context()))
	dir := t.TempDir()
	b.must(unix.Mount(b.child("share"), dir, "zfs", unix.MS_RDONLY, ""))
	defer unix.Unmount(dir, 0)
	f, err := os.Open(filepath.Join(dir, "data"))
	b.must(err)
	defer f.Close()
	for _, data := range []string{"second", "third"} {
		a.write("share", data)
		realhost.Sh(t, "zpool", "sync", "receiver")
		a.sync()
		a.wantStreams(0, 1, 0)
	}
}

// ZFS shows the options of a mount as properties. See https://github.com/bolthole/zrep/issues/111.
func TestReportOfATemporaryProperty(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("share")
	dir := t.TempDir()
	a.must(unix.Mount(a.parent, dir, "zfs", unix.MS_RDONLY, ""))
	defer unix.Unmount(dir, 0)
	realhost.Sh(t, "zfs", "set", "readonly=on", "receiver")
	a.wantValues(a.parent, "readonly=on")
	a.wantValues(a.child("share"), "readonly=off")
	a.must(a.pool.Sync(t.Context()))
	b.wantValues(b.child("share"), "readonly=off")
}

// See https://github.com/openzfs/zfs/issues/10144.
func TestReportOfADiskWithLargeBlocks(t *testing.T) {
	a, b := newRealHosts(t)
	s, data := a.spec("disk"), noise()
	s.Thin, s.Properties = false, append(s.Properties, settings("volblocksize=524288")...)
	a.must(a.Create(t.Context(), s))
	a.must(a.pool.Sync(t.Context()))
	a.write("disk", data)
	a.set("disk", "volsize=16777216")
	a.sync()
	b.wantData("disk", data)
	b.wantValues(b.child("disk"), "volblocksize=524288 volsize=16777216")
}

func TestMistakeOfAMountPointOnTheStandby(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("share")
	a.must(a.pool.Sync(t.Context()))
	b.set("share", "mountpoint="+t.TempDir())
	a.write("share", "newer")
	a.sync()
	b.wantValues(b.child("share"), "mountpoint=none mounted=no")
}

func TestMistakesOfACleanup(t *testing.T) {
	a, b := newRealHosts(t)
	names := []string{"destroyed", "renamed", "pruned-here", "pruned-there", "cloned"}
	a.create(names...)
	a.must(a.pool.Sync(t.Context()))
	b.lose("destroyed")
	b.rename("renamed", "renamed-old")
	a.destroyAfter("pruned-here", "")
	b.destroyAfter("pruned-there", "")
	b.must(b.Clone(t.Context(), b.newest("cloned"), zfs.Spec{Name: "receiver/drill"}))
	a.write("cloned", "newer")
	a.sync()
	a.wantStreams(3, 1, 0)
	b.wantDiverged()
}
