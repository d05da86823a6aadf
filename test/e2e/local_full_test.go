//go:build guest

package e2e

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// writeMappedWhenFull maps a sparse file, fills the dataset, and then writes through the mapping as LMDB does.
func (l *testVolume) writeMappedWhenFull(name string) (content []byte) {
	l.t.Helper()
	content = make([]byte, 1<<20)
	file := must[*os.File](l.t, "create")(os.Create(l.target() + "/" + name))
	if err := file.Truncate(int64(len(content))); err != nil {
		l.t.Fatal(err)
	}
	mapping := must[[]byte](l.t, "map")(unix.Mmap(int(file.Fd()), 0, len(content), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
	rand.Read(content)
	l.fill()
	copy(mapping, content)
	l.t.Logf("msync of the full dataset: %v", unix.Msync(mapping, unix.MS_SYNC))
	if err := errors.Join(unix.Munmap(mapping), file.Close()); err != nil {
		l.t.Fatal(err)
	}
	return content
}

func (l *testVolume) fill() {
	l.t.Helper()
	chunk := make([]byte, 1<<20)
	rand.Read(chunk)
	file := must[*os.File](l.t, "open")(os.OpenFile(l.data(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600))
	defer file.Close()
	var err error
	for err == nil {
		_, err = file.Write(chunk)
	}
	if !errors.Is(err, unix.EDQUOT) {
		l.t.Fatal(err)
	}
}

func refquotaOf(t *testing.T, dataset string) int64 {
	t.Helper()
	text := realhost.Sh(t, "zfs", "get", "-Hp", "-o", "value", "refquota", dataset)
	return must[int64](t, "read the quota")(strconv.ParseInt(strings.TrimSpace(text), 10, 64))
}

// awaitStatus waits until tarn status has a text, or lacks it.
func awaitStatus(t *testing.T, text string, want bool) {
	t.Helper()
	poll.Retry(t, "the status", func() error {
		out, err := host.Daemon.Command(deadline(t), "status") // it fails if there are problems
		if got := fmt.Sprint(out, err); strings.Contains(got, text) != want {
			return errors.New(got)
		}
		return nil
	})
}

func exportAndImport(t *testing.T, pool realdaemon.Pool) {
	t.Helper()
	withoutDaemon(t, func() {
		realhost.Sh(t, "zpool", "export", pool.Name)
		realhost.Sh(t, "zpool", "import", "-o", "cachefile=none", "-d", pool.Dir, pool.Name)
	})
}

func TestLocalMappedWritesOfAFullDataset(t *testing.T) {
	const sizeBytes = 16 << 20
	pool := startMovable(t, "--reconcile-interval", "2s")
	dataset := pool.Parent() + "/full"
	v := createV1(t, kinds[0], "full", sizeBytes, nil, map[string]string{"localAccess": "true"}).temporary()
	v.up()
	v.fill()
	awaitStatus(t, "nearly full", true)
	v.stopPod()
	if quota := refquotaOf(t, dataset); quota != sizeBytes {
		t.Fatalf("without mapped writes, the quota has become %d", quota)
	}

	v.up()
	realhost.Sh(t, "rm", v.data())
	poll.Retry(t, "the freed space", func() error { return os.WriteFile(v.data(), nil, 0o600) })
	saved := v.writeMappedWhenFull("saved")
	v.stopPod()
	raised := refquotaOf(t, dataset)
	exportAndImport(t, pool)
	poll.Retry(t, "the pool", func() error { _, err := v.tryPublish(v.node, false); return err })
	v.up()
	if got, err := os.ReadFile(v.target() + "/saved"); !bytes.Equal(got, saved) || raised > 2*sizeBytes+64<<20 {
		t.Fatalf("the synced writes are lost, or the quota of %d is too large: %v", raised, err)
	}
	awaitStatus(t, "No problems", true)

	rescued := v.writeMappedWhenFull("rescued")
	v.stopPod()
	if quota := refquotaOf(t, dataset); quota != raised {
		t.Errorf("the quota was raised again, to %d", quota)
	}
	awaitStatus(t, "unsaved writes", true)
	v.expandTo(2 * raised) // as the problem advises
	exportAndImport(t, pool)
	awaitStatus(t, "unsaved writes", true)
	if got, err := os.ReadFile(v.info["share"] + "/rescued"); !bytes.Equal(got, rescued) {
		t.Errorf("the expansion has not saved the writes: %v", err)
	}
	realhost.Sh(t, "zfs", "inherit", "tarn:unsaved-writes", dataset)
	awaitStatus(t, "No problems", true)
}
