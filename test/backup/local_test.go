//go:build guest && long

package backup

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// pauseWriteback keeps mapped pages dirty until the snapshot, however slow the guest is.
func pauseWriteback(t *testing.T) {
	const setting = "/proc/sys/vm/dirty_writeback_centisecs"
	old, err := os.ReadFile(setting)
	check(t, err, os.WriteFile(setting, []byte("360000"), 0))
	t.Cleanup(func() { check(t, os.WriteFile(setting, old, 0)) })
}

// mappedFile has a dirty page, whose writeback changes the file's content without its times.
type mappedFile struct {
	*claim
	name  string
	page  []byte
	ctime time.Time
}

func (f *mappedFile) readCtime() time.Time {
	var stat unix.Stat_t
	check(f, unix.Stat(f.path()+"/"+f.name, &stat))
	return time.Unix(stat.Ctim.Unix())
}

// dirty writes the beginning of a pod's file through mmap. It returns when the next backup will take the ctime for old.
func (c *claim) dirty(pod, name, text string) *mappedFile {
	file, err := os.OpenFile(pod+"/"+name, os.O_RDWR, 0)
	check(c, err)
	f := &mappedFile{claim: c, name: name}
	f.page, err = unix.Mmap(int(file.Fd()), 0, len(text), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	check(c, err, file.Close())
	copy(f.page, text)
	f.ctime = f.readCtime()
	patiently.Until(c, "a ctime that is not recent", func() bool { return time.Since(f.ctime) > 3*time.Second })
	return f
}

func (f *mappedFile) writeBack() {
	check(f, unix.Msync(f.page, unix.MS_SYNC), unix.Munmap(f.page))
	if !f.readCtime().Equal(f.ctime) {
		f.Fatal("the writeback has changed the ctime, so this test proves nothing")
	}
}

func TestMappedWrites(t *testing.T) {
	pauseWriteback(t)
	h := newHost(t, newStore(t))
	files := h.create("data", "nfs", 8*mib, "localAccess=true")
	pod := files.startPod()
	files.put("first")
	file := files.dirty(pod, "file", "final")
	h.backup("run", 1)
	files.from(h.backup("restore shop/data --as early", 1)[0]).wantFile("file", "first") // the page was still dirty

	file.writeBack()
	h.stopPods()
	h.tarn("protect shop/data --local-access=false")
	h.restart()
	if h.backup("run shop/data", 1)[0].Unchanged {
		t.Error("the volume counts as idle")
	}
	files.from(h.backup("restore shop/data --as copy", 1)[0]).wantFile("file", "final")
}

// With compression, the zeros become a hole. The photo and the empty file share the block of dnodes with the changed files.
func TestLocalBackupReadsAllFilesOnlyAfterAMappedWrite(t *testing.T) {
	pauseWriteback(t)
	h := newHost(t, newStore(t), "kms")
	for _, encryption := range []string{"off", "on"} {
		files := h.create("encryption-"+encryption, "nfs", 16*mib, "localAccess=true", "zfs.compression=lz4", "encryption="+encryption)
		pod := files.startPod()
		files.put("first")
		check(t, os.WriteFile(pod+"/photo", random(mib), 0o644), os.WriteFile(pod+"/empty", nil, 0o644), os.Link(pod+"/file", pod+"/link"))
		file := files.dirty(pod, "file", "\x00\x00\x00\x00\x00")
		readsAll := func() bool { return h.backup("run shop/"+files.name, 1)[0].Transfer.ReadBytes >= mib }
		check(t, os.WriteFile(pod+"/first", []byte("the schedule may have made a backup already"), 0o644))
		readsAll()

		check(t, os.WriteFile(pod+"/new", random(1000), 0o644))
		mustNotSend := encryption == "on" && new(zfs.Client).CheckEncryptedStreams() != nil
		if got := readsAll(); got != mustNotSend {
			t.Errorf("%s: all files were read for a new one: got %t, want %t", files.name, got, mustNotSend)
		}

		file.writeBack()
		if !readsAll() {
			t.Errorf("%s: the mapped write went unnoticed", files.name)
		}
		restored := files.from(h.backup("restore shop/"+files.name+" --as trial/", 1)[0])
		restored.publish()
		h.wantContent(restored.path(), h.content(files.path()))
	}
	h.wantClean()
}

func TestLocalBackupSkipsAFileWithoutData(t *testing.T) {
	h := newHost(t, newStore(t))
	files := h.create("data", "nfs", 16*mib, "localAccess=true")
	pod := files.startPod()
	check(t, os.WriteFile(pod+"/sparse", nil, 0o644), os.Truncate(pod+"/sparse", 8*mib))
	created := time.Now()
	patiently.Until(t, "a ctime that is not recent", func() bool { return time.Since(created) > 3*time.Second })
	var readBytes int64
	for _, neighbor := range []string{"a", "b", "c"} {
		check(t, os.WriteFile(pod+"/"+neighbor, random(1000), 0o644))
		readBytes = h.backup("run", 1)[0].Transfer.ReadBytes
	}
	if readBytes >= mib {
		t.Errorf("the third backup has read %d bytes", readBytes)
	}
}
