//go:build guest && long

package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// writeLate creates a file whose content reaches ZFS after its ctime, like the second of two writes within one tick.
func writeLate(file string) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteString("half"); err != nil {
		return err
	}
	page, err := unix.Mmap(int(f.Fd()), 0, 4, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	copy(page, "full")
	return unix.Munmap(page)
}

func TestWritesDuringTheSnapshot(t *testing.T) {
	h := newHost(t, newStore(t), "old")
	files := h.create("data", "nfs", 8*mib, "encryption=on")
	stop, ended := make(chan struct{}), make(chan error)
	go func() {
		ticker := time.NewTicker(200 * time.Millisecond)
		defer ticker.Stop()
		var err error
		for i := 0; ; i++ {
			select {
			case <-stop:
				ended <- err
				return
			case <-ticker.C:
				err = errors.Join(err, writeLate(fmt.Sprint(files.path(), "/", i)))
			}
		}
	}()
	_, err := h.try("backup run")
	close(stop)
	check(t, err, <-ended)
	h.sh("sync", "-f", files.path())
	torn := files.from(h.backup("restore shop/data --as torn", 1)[0])
	h.sh("grep", "-r", "half", torn.path()) // fails if the first backup has no such file
	torn.remove()

	h.backup("run", 1)
	files.wantBackup(h.content(files.path()))
}

// deepFile creates a file whose path in the volume has the given length.
func (c *claim) deepFile(length int) (path string) {
	path = strings.Repeat(strings.Repeat(fmt.Sprint(length%10), 199)+"/", (length-10)/200)
	path += fmt.Sprintf("%0*d", length-len(path), length)
	root := c.root()
	check(c, root.MkdirAll(filepath.Dir(path), 0o755), root.WriteFile(path, []byte("deep"), 0o644), root.Close())
	return path
}

func (c *claim) root() *os.Root {
	root, err := os.OpenRoot(c.path())
	check(c, err)
	return root
}

func (c *claim) wantFile(path, want string) {
	c.Helper()
	root := c.root()
	got, err := root.ReadFile(path)
	if check(c, err, root.Close()); string(got) != want {
		c.Errorf("%.20s has %q, want %q", path, got, want)
	}
}

func (c *claim) put(text string) { check(c, os.WriteFile(c.file(), []byte(text), 0o644)) }

// wantProblem waits until `tarn check` prints a text.
func (h *host) wantProblem(text string) {
	h.Helper()
	patiently.Retry(h, "the problem", func() error {
		if out, err := h.try("check"); !strings.Contains(out, text) {
			return errors.Join(fmt.Errorf("%q is missing from:\n%s", text, out), err)
		}
		return nil
	})
}

func (h *host) snapshots(tag string) []string {
	return strings.Fields(h.follow("restic snapshots --json --tag " + tag + " | jq -r '.[].id'"))
}

func TestLongPaths(t *testing.T) {
	h := newHost(t, newStore(t))
	h.daemon.Args = append(h.daemon.Args, "--reconcile-interval", "20s")
	h.restart()
	files := h.create("data", "nfs", 8*mib, "backups=yearly=1")
	long := files.deepFile(4085)
	files.put("complete")
	h.backup("run", 1)
	copied := files.from(h.backup("restore shop/data --as copy", 1)[0])
	copied.wantFile(long, "deep")
	copied.remove()

	t.Log("A restore names the file that it cannot write.")
	files.deepFile(4088)
	h.backup("run", 1)
	manifests, err := h.try("backup restore shop/data --as partial")
	h.wantError(err, `without /888.*4088 \(file name too long\)`)
	h.wantText(manifests, "name: partial")
	h.wantProblem("was restored without /888")

	t.Log("Backups that lack a file keep the complete one, and do not pile up.")
	files.deepFile(5000)
	for _, text := range []string{"first", "second", "third"} {
		files.put(text)
		h.refuses("backup run shop/data", `lacks /000.* \(file name too long\)`)
	}
	h.wantText(h.tarn("backup list shop/data"), "incomplete")
	if list := h.snapshots("claim=shop/data"); len(list) != 2 {
		t.Errorf("the repository has the data %q", list)
	}
	h.restart()
	h.wantProblem("lacks /000")
	h.tarn("backup restore shop/data --path file --to " + h.pool.Dir + "/complete")
	h.wantText(h.sh("cat", h.pool.Dir+"/complete/file"), "complete")
	h.follow(h.commands("backup-rescue.md", "missing-files")...)
	copied = files.from(h.backup("restore shop/data --as data-restored --incomplete", 1)[0])
	copied.wantFile("file", "third")
	copied.wantFile(long, "deep")
	h.wantText(copied.property("tarn:missing"), "/000", "/888")
}

func TestResticAlone(t *testing.T) {
	s := newStore(t)
	s.settings = "installation: production"
	h := newHost(t, s)
	files, disk := h.create("former", "nfs", 8*mib), h.create("db", "block", 32*mib)
	tree, image := files.change(), disk.change()
	h.backup("run", 2)
	h.sh("zfs", "set", `tarn:owner={"claim":"data","namespace":"shop"}`, files.dataset())
	if !h.backup("run shop/data", 1)[0].Unchanged {
		t.Error("the volume with a new claim was not idle")
	}
	files.deepFile(5000)
	h.refuses("backup run shop/data", "lacks")
	h.destroy()

	s.settings = "installation: staging"
	h = newHost(t, s)
	h.pair()
	h.tarn("backup verify")
	h.follow(h.commands("backup-rescue.md", "restore-with-restic-alone")...)
	h.wantContent(h.pool.Dir+"/files/data", tree)
	h.wantContent(h.pool.Dir+"/disk/disk.img", image)
	var stat unix.Stat_t
	if check(t, unix.Stat(h.pool.Dir+"/disk/disk.img", &stat)); stat.Blocks*512 > 4*mib {
		t.Errorf("the image of a thin disk takes %d blocks", stat.Blocks)
	}

	h.restart()
	h.tarn("backup list")
	if log := h.daemon.Log(); strings.Contains(log, "restic dump") || !strings.Contains(log, "restic snapshots") {
		t.Error("a receipt has needed its own process")
	}
}

// restic restores only large holes.
func TestSmallHolesTakeNoSpace(t *testing.T) {
	h := newHost(t, newStore(t))
	h.sh("zfs", "set", "compression=off", h.pool.Parent())
	for name, parameters := range map[string][]string{"own": {"zfs.compression=off"}, "inherited": nil} {
		c := h.create(name, "nfs", 8*mib, parameters...)
		for i := range int64(24) {
			check(t, writeAt(c.file(), i*512<<10, random(4096)))
		}
		h.backup("run shop/"+name, 1)
		copied := c.from(h.backup("restore --as trial/ shop/"+name, 1)[0])
		h.wantContent(copied.path(), h.content(c.path()))
		copied.wantProperty("refquota", fmt.Sprint(8*mib))
		if got, want := h.sh("zfs", "get", "-Ho", "value,source", "compression", copied.dataset()), h.sh("zfs", "get", "-Ho", "value,source", "compression", c.dataset()); got != want {
			t.Errorf("the copy's compression is %q, want %q", got, want)
		}
	}
}
