//go:build guest && long

package backup

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// pauseWriteback keeps mapped pages dirty until the snapshot, however slow the guest is.
func pauseWriteback(t *testing.T) {
	const setting = "/proc/sys/vm/dirty_writeback_centisecs"
	old, err := os.ReadFile(setting)
	check(t, err, os.WriteFile(setting, []byte("360000"), 0))
	t.Cleanup(func() { check(t, os.WriteFile(setting, old, 0)) })
}

func (c *claim) ctime() time.Time {
	var stat unix.Stat_t
	check(c, unix.Stat(c.file(), &stat))
	return time.Unix(stat.Ctim.Unix())
}

func TestMappedWrites(t *testing.T) {
	pauseWriteback(t)
	h := newHost(t, newStore(t))
	files := h.create("data", "nfs", 8*mib, "localAccess=true")
	pod := files.startPod()
	files.put("first")
	file, err := os.OpenFile(pod+"/file", os.O_RDWR, 0)
	check(t, err)
	page, err := unix.Mmap(int(file.Fd()), 0, 5, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	check(t, err, file.Close())
	copy(page, "final")
	changed := files.ctime()
	patiently.Until(t, "a ctime that is not recent", func() bool { return time.Since(changed) > 3*time.Second })
	h.backup("run", 1)
	files.from(h.backup("restore shop/data --as early", 1)[0]).wantFile("file", "first") // the page was still dirty

	check(t, unix.Msync(page, unix.MS_SYNC), unix.Munmap(page))
	if !files.ctime().Equal(changed) {
		t.Fatal("the writeback has changed the ctime, so this test proves nothing")
	}
	h.stopPods()
	h.tarn("protect shop/data --local-access=false")
	h.restart()
	if h.backup("run shop/data", 1)[0].Unchanged {
		t.Error("the volume counts as idle")
	}
	files.from(h.backup("restore shop/data --as copy", 1)[0]).wantFile("file", "final")
}
