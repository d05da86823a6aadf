//go:build guest && long

package e2e

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// Each filesystem grows again. The volumes are locked and rekeyed, and share their key with a clone.
func TestRollbackOfRekeyedVolumesWithoutDaemon(t *testing.T) {
	startPlugins(t)
	for _, k := range kinds[:3] {
		t.Run(k.word(), func(t *testing.T) {
			k, class := k.withKey(), map[string]string{"relock": "onUnpublish"}
			l := createV1(t, k, "origin", k.sizeBytes, nil, class).temporary()
			l.up()
			l.writeSynced("one")
			clone := createV1(t, k, "clone", k.sizeBytes, fromVolume(l.id), class).temporary()
			l.writeSynced("old")
			l.volumeSnapshot("s")
			l.writeSynced("new")
			l.stopPod()
			l.expandTo(2 * k.sizeBytes)
			tarn(t, "keys", "rekey", l.id)
			withoutDaemon(t, func() { wantPrinted(t, "rolled back", "rollback", l.id, "s", "--yes") })
			if got := l.zfsProperty("keystatus"); got != "unavailable" {
				t.Errorf("the key is %s", got)
			}
			l.wantPodSees("old", k.sizeBytes)
			clone.wantPodSees("one", 0)
		})
	}
}

// The state after a crash between `zfs rollback` and the resize is repaired at the next start.
func TestRollbackIsFinishedAfterACrash(t *testing.T) {
	k := kinds[1]
	l := create(t, k, "crash").temporary()
	l.up()
	l.writeSynced("old")
	l.volumeSnapshot("s")
	l.stopPod()
	l.expandTo(2 * k.sizeBytes)
	size := strconv.FormatInt(2*k.sizeBytes, 10)
	withoutDaemon(t, func() {
		realhost.Sh(t, "zfs", "set", "refreservation="+size, fmt.Sprintf(`tarn:rollback={"sizeBytes":%s,"reservedBytes":%s}`, size, size), l.datasetName())
		realhost.Sh(t, "zfs", "rollback", l.datasetName()+"@snapshot-s")
	})
	poll.Within(rpcTimeout).Until(t, "the end of the rollback", func() bool { return l.zfsProperty("tarn:rollback") == "-" })
	if got := strings.Fields(realhost.Sh(t, "zfs", "list", "-Hpo", "volsize,refreservation", l.datasetName())); got[0] != size || got[1] != size {
		t.Errorf("the size and the reservation are %q, want %s", got, size)
	}
	l.wantPodSees("old", k.sizeBytes)
}

// ZFS would roll these volumes back under their users.
func TestRollbackRefusesUsersOnTheHost(t *testing.T) {
	for _, k := range []kind{kinds[0], kinds[3]} {
		l := create(t, k, "busy-"+k.word()).temporary()
		l.volumeSnapshot(k.word())
		path, _, err := dataPath(l.id)
		if err := errors.Join(err, writeVolume(l.id, "new")); err != nil {
			t.Fatal(err)
		}
		f := must[*os.File](t, "open")(os.Open(path))
		wantRollbackRefused(t, "still in use", l.id, k.word(), "--yes")
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		wantPrinted(t, "rolled back", "rollback", l.id, k.word(), "--yes")
		if got, err := readVolume(l.id); got != "" || err != nil {
			t.Errorf("the volume holds %q: %v", got, err)
		}
	}
}

// Tarn predicts each refusal of ZFS for lack of space, so the newer snapshots survive.
func TestRollbackWithoutSpace(t *testing.T) {
	const size = 16 << 20
	l := createV1(t, kinds[0], "full", size, nil, map[string]string{"thin": "false"}).temporary()
	dataset, file := l.datasetName(), l.zfsProperty("mountpoint")+"/data"
	l.volumeSnapshot("empty")
	data := make([]byte, 2*size)
	must[int](t, "random data")(rand.Read(data))
	if err := os.WriteFile(file, data, 0o600); err == nil {
		t.Fatal("the volume has no quota")
	}
	zpool := zfs.PoolOf(dataset)
	realhost.Sh(t, "zpool", "sync", zpool)
	used := must[int64](t, "used")(strconv.ParseInt(strings.TrimSpace(realhost.Sh(t, "zfs", "list", "-Hpo", "used", host.Pool.Parent())), 10, 64))
	realhost.Sh(t, "zfs", "set", fmt.Sprint("quota=", used+size/2), host.Pool.Parent())
	t.Cleanup(func() { realhost.Sh(t, "zfs", "set", "quota=none", host.Pool.Parent()) })
	wantRollbackRefused(t, "the volume is thick", l.id, "empty", "--yes")
	realhost.Sh(t, "zfs", "set", "quota=none", host.Pool.Parent())

	removeFull := l.volumeSnapshot("full")
	wantRollbackRefused(t, "expand the claim", l.id, "full", "--yes")
	l.expandTo(2 * size)
	wantPrinted(t, "rolled back", "rollback", l.id, "full", "--yes")
	removeFull()
	wantPrinted(t, "rolled back", "rollback", l.id, "empty", "--yes")
	if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) || l.zfsProperty("refreservation") != l.zfsProperty("refquota") {
		t.Errorf("the file remains, or the reservation has changed: %v", err)
	}
}
