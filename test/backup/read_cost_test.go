//go:build guest && long

package backup

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// photoBytes is the size of each file in a library.
const photoBytes = mib / 4

// library is a dataset with many files, and a pod that can write to it.
type library struct {
	*claim
	pod    string
	photos int
}

// bytesRead returns how much the daemon and its ended children have read from files and pipes (rchar in proc(5)).
// That includes restic's reads of the volume and the repository, and the stream of `zfs send`.
func (h *host) bytesRead() int64 {
	bytes, err := strconv.ParseInt(strings.Fields(h.sh("grep", "rchar", fmt.Sprintf("/proc/%d/io", h.daemon.PID())))[1], 10, 64)
	check(h, err)
	return bytes
}

func (l *library) write(photo int, content []byte) {
	album := fmt.Sprint(l.path(), "/", photo/100)
	check(l, os.MkdirAll(album, 0o755), os.WriteFile(fmt.Sprint(album, "/", photo), content, 0o644))
}

// growTo adds photos that are equal and compressible, because the guest's pool is in memory and its restic is slow.
func (l *library) growTo(bytes int) {
	for content := slices.Repeat(random(64), photoBytes/64); l.photos < bytes/photoBytes; l.photos++ {
		l.write(l.photos, content)
	}
}

// backUp returns the mebibytes that a backup reads. It waits until the next backup will take all files for old.
func (l *library) backUp() float64 {
	written := time.Now()
	patiently.Until(l, "a ctime that is not recent", func() bool { return time.Since(written) > 3*time.Second })
	before := l.bytesRead()
	if l.backup("run shop/"+l.name, 1)[0].Unchanged {
		l.Fatal("the volume was not read")
	}
	return float64(l.bytesRead()-before) / mib
}

// costOfChange spreads the changed photos over the albums, which is the worst case for the metadata.
func (l *library) costOfChange(bytes int) float64 {
	count := bytes / photoBytes
	for i := range count {
		l.write(i*l.photos/count, random(photoBytes))
	}
	return l.backUp()
}

func (l *library) costOfMappedWrite() float64 {
	file := l.dirty(l.pod, "0/0", "mapped")
	l.backUp()
	file.writeBack()
	return l.backUp()
}

func TestReadCost(t *testing.T) {
	const limit = 4
	pauseWriteback(t)
	h := newHost(t, newStore(t))
	network := &library{claim: h.create("network", "nfs", 200*mib, "zfs.compression=lz4")}
	local := &library{claim: h.create("local", "nfs", 200*mib, "zfs.compression=lz4", "localAccess=true")}
	network.publish()
	local.pod = local.startPod()
	h.rows("run") // leaves nothing to the schedule
	for _, size := range []int{100, 1000} {
		for _, l := range []*library{network, local} {
			l.growTo(size * mib)
			if read := l.backUp(); read < float64(size)/2 {
				t.Fatalf("the new files count as %.1f MiB, so this test measures nothing", read)
			}
		}
		overNFS, locally := network.costOfChange(mib), local.costOfChange(mib)
		t.Logf("1 MiB of %d MiB: NFS reads %.1f MiB, and local access %.1f MiB", size, overNFS, locally)
		if locally > overNFS+limit {
			t.Errorf("want at most %d MiB more with local access", limit)
		}
		if size == 100 {
			t.Logf("25 MiB of %d MiB: NFS reads %.1f MiB, and local access %.1f MiB", size, network.costOfChange(25*mib), local.costOfChange(25*mib))
			t.Logf("a mapped write among %d MiB: local access reads %.1f MiB", size, local.costOfMappedWrite())
		}
	}
	if left := h.sh("zfs", "list", "-Hro", "name", "-t", "snapshot", h.pool.Name); left != "" {
		t.Errorf("the snapshots %q remain", left)
	}
}
