package blockers

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

const hostTable = `1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:5 / /dev rw shared:2 - devtmpfs udev rw
3 1 0:40 / /tank rw - zfs tank rw
4 3 0:41 / /tank/a\040b rw - zfs tank/a\040b rw
5 3 0:42 / /tank/.zfs/snapshot/s rw - zfs tank@s rw
6 1 0:43 / /tank2 rw - zfs tank2 rw
7 1 230:16 / /other rw - ext4 /dev/zd16 rw
`

// files describes a process. A value "ID>PATH" is a link to a path on the mount with that ID.
type files map[string]string

// absent is the value of a file that does not exist.
const absent = "-"

// deadFile is a file on which stat(2) hangs.
const deadFile = "/nas/file"

// fake is a kernel with /proc in a temporary directory. zd0 belongs to tank, and zd16 to tank2.
type fake struct {
	t          *testing.T
	dir        string
	ids        map[string]int
	calls      []string
	busy, hung string
	onPin      func()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFake(t *testing.T, mounts string) (*fake, host) {
	f := &fake{t: t, dir: t.TempDir(), ids: map[string]int{}, onPin: func() {}}
	f.add("self", files{"mountinfo": hostTable + mounts})
	h := host{f, procs.Reader{Dir: f.dir, Timeout: time.Minute}, time.Minute}
	table, err := h.readTable()
	must(t, err)
	for _, m := range table {
		f.ids[m.Target] = m.ID
	}
	return f, h
}

func (f *fake) add(task string, changes files) {
	all := files{
		"comm": "bash", "cgroup": "0::/user.slice\n", "maps": "", "mountinfo": hostTable,
		"cwd": "1>/", "root": "1>/", "exe": "1>/bin/bash", "fd/0": "2>/dev/null", "ns/mnt": "0>mnt:[1]",
	}
	maps.Copy(all, changes)
	must(f.t, os.RemoveAll(filepath.Join(f.dir, task)))
	maps.DeleteFunc(all, func(_, value string) bool { return value == absent })
	for name, value := range all {
		path := filepath.Join(f.dir, task, name)
		must(f.t, os.MkdirAll(filepath.Dir(path), 0o755))
		if id, target, isLink := strings.Cut(value, ">"); isLink {
			f.ids[path], _ = strconv.Atoi(id)
			must(f.t, os.Symlink(target, path))
		} else {
			must(f.t, os.WriteFile(path, []byte(value), 0o644))
		}
	}
}

func (f *fake) mountID(path string) (int, error) {
	if path == f.hung {
		<-f.t.Context().Done()
		return 0, unix.EIO
	}
	return f.ids[path], nil
}

func (f *fake) blockDevice(path string) (uint64, error) {
	if target, err := os.Readlink(path); err == nil {
		path = target
	}
	if path == deadFile {
		<-f.t.Context().Done()
	}
	return map[string]uint64{"/dev/zd0": unix.Mkdev(230, 0), "/dev/zd16": unix.Mkdev(230, 16)}[path], nil
}

func (f *fake) zvolName(device uint64) (string, error) {
	return map[uint64]string{unix.Mkdev(230, 0): "tank/v", unix.Mkdev(230, 16): "tank2/v"}[device], nil
}

func (f *fake) record(call string) error {
	f.calls = append(f.calls, call)
	return nil
}

func (f *fake) pin(int) (process, error)      { f.onPin(); return f, nil }
func (f *fake) kill() error                   { return f.record("kill") }
func (f *fake) wait(time.Time) error          { return nil }
func (f *fake) close() error                  { return nil }
func (f *fake) makePrivate(path string) error { return f.record("private " + path) }

func (f *fake) unmount(path string, detach bool) error {
	if path == f.busy {
		return unix.EBUSY
	}
	if detach {
		return f.record("detach " + path)
	}
	return f.record("unmount " + path)
}

func TestProcesses(t *testing.T) {
	for name, c := range map[string]struct {
		files files
		path  string
	}{
		"cwd":             {files{"cwd": "3>/tank"}, "/tank"},
		"root":            {files{"root": "4>/tank/a b"}, "/tank/a b"},
		"exe":             {files{"exe": "3>/tank/x"}, "/tank/x"},
		"snapshot":        {files{"fd/3": "5>/tank/.zfs/snapshot/s"}, "/tank/.zfs/snapshot/s"},
		"mapping":         {files{"maps": "1-2 r--s 0 00:29 9    /tank/a b/f\n", "map_files/1-2": "0>/tank/a b/f"}, "/tank/a b/f"},
		"zvol":            {files{"fd/3": "2>/dev/zd0"}, "/dev/zd0"},
		"mapped zvol":     {files{"maps": "1-2 r--s 0 00:05 9    /dev/zd0\n", "map_files/1-2": "2>/dev/zd0"}, "/dev/zd0"},
		"container":       {files{"cwd": "50>/data", "ns/mnt": "0>mnt:[2]", "mountinfo": "50 49 0:40 / /data rw - zfs tank rw"}, "/data"},
		"similar service": {files{"cwd": "3>/tank", "cgroup": "0::/system.slice/my-tarn.service\n"}, "/tank"},
		"same path":       {files{"cwd": "50>/tank", "ns/mnt": "0>mnt:[2]", "mountinfo": "50 49 0:43 / /tank rw - zfs tank2 rw"}, ""},
		"same source":     {files{"cwd": "50>/tank", "ns/mnt": "0>mnt:[2]", "mountinfo": "50 49 0:50 / /tank rw - tmpfs tank rw"}, ""},
		"other pool":      {files{"cwd": "6>/tank2", "fd/3": "2>/dev/zd16", "fd/4": "7>/other"}, ""},
		"daemon":          {files{"cwd": "3>/tank", "cgroup": "0::/system.slice/tarn.service\n"}, ""},
		"udev":            {files{"cwd": "3>/tank", "comm": "(udev-worker)"}, ""},
		"nfsdcld":         {files{"cwd": "3>/tank", "comm": "nfsdcld"}, ""},
		"kernel thread":   {files{"cwd": "3>/tank", "exe": absent}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f, h := newFake(t, "")
			f.add("1", files{"cwd": "3>/tank"})
			f.add(strconv.Itoa(os.Getpid()), files{"cwd": "3>/tank"})
			f.add("812", c.files)
			must(t, os.Mkdir(filepath.Join(f.dir, "813"), 0o755)) // This process has just exited.
			want := "[] <nil> []"
			if c.path != "" {
				want = "[bash (PID 812) in " + c.path + "] <nil> [kill]"
			}
			ended, err := h.release("tank")
			if got := fmt.Sprint(ended, err, f.calls); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

func TestThreadOfAZombie(t *testing.T) {
	f, h := newFake(t, "")
	f.add("812", files{"comm": "a) b", "exe": absent, "task/thread/comm": ""})
	f.add("thread", files{"cwd": "3>/tank"}) // /proc does not list a thread
	if got := fmt.Sprint(h.find("tank")); got != "[a) b (PID 812) in /tank] <nil>" {
		t.Error(got)
	}
}

func TestReusedPIDSurvives(t *testing.T) {
	f, h := newFake(t, "")
	f.add("812", files{"cwd": "3>/tank"})
	f.onPin = func() { f.add("812", nil) }
	if ended, err := h.release("tank"); err != nil || len(f.calls) > 0 {
		t.Error(ended, err, f.calls)
	}
}

func TestHungProcessHidesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := newFake(t, "")
		f.add("811", nil)
		f.add("812", files{"cwd": "3>/tank"})
		f.hung = filepath.Join(f.dir, "811/cwd")
		if found, err := h.find("tank"); len(found) != 1 || !errors.Is(err, procs.ErrTimeout) {
			t.Error(found, err)
		}
		if ended, err := h.release("tank"); fmt.Sprint(ended, f.calls) != "[bash (PID 812) in /tank] [kill]" || !errors.Is(err, procs.ErrTimeout) {
			t.Error(ended, f.calls, err)
		}
	})
}

func TestDeadShareNeitherBlocksNorHidesAUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := newFake(t, "10 1 0:50 / /nas rw - cifs //nas/share rw")
		f.add("811", files{"fd/3": "10>" + deadFile})
		f.add("812", files{"fd/3": "10>" + deadFile, "fd/4": "3>/tank/f"})
		if got := fmt.Sprint(h.find("tank")); got != "[bash (PID 812) in /tank/f] <nil>" {
			t.Error(got)
		}
	})
}

func TestMappingOfAHungProcessIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := newFake(t, "")
		f.add("812", files{"maps": "1-2 r--s 0 00:28 9    /tank/f\n", "map_files/1-2": "3>/tank/f"})
		f.hung = filepath.Join(f.dir, "812/map_files/1-2")
		if got := fmt.Sprint(h.find("tank")); got != "[bash (PID 812) in /tank/f] <nil>" {
			t.Error(got)
		}
	})
}

func TestMounts(t *testing.T) {
	for name, c := range map[string]struct{ mounts, calls, err string }{
		"bind":           {"10 1 0:40 / /m rw - zfs tank rw", "[unmount /m]", "<nil>"},
		"snapshot":       {"10 1 0:50 / /m rw - zfs tank@t rw", "[unmount /m]", "<nil>"},
		"zvol":           {"10 1 230:0 / /m rw - ext4 /dev/zd0 rw", "[unmount /m]", "<nil>"},
		"btrfs":          {"10 1 0:50 / /m rw - btrfs /dev/zd0 rw", "[unmount /m]", "<nil>"},
		"other pool":     {"10 1 0:43 / /m rw - zfs tank2 rw\n11 6 0:50 / /tank2/t rw - tmpfs t rw", "[]", "<nil>"},
		"recursive bind": {"10 3 0:5 / /tank/d rw shared:2 - devtmpfs udev rw\n11 10 0:50 / /tank/d/p rw - devpts p rw", "[private /tank/d detach /tank/d/p detach /tank/d]", "<nil>"},
		"busy child":     {"10 3 0:50 / /tank/t rw - tmpfs t rw\n11 10 230:0 / /tank/t/busy rw - ext4 /dev/zd0 rw", "[]", "busy"},
		"covered":        {"10 1 0:40 / /m/a rw - zfs tank rw\n11 1 0:50 / /m rw - tmpfs t rw\n12 11 0:43 / /m/a rw - zfs tank2 rw", "[]", "covers"},
		"root":           {"10 1 0:50 / / rw - zfs tank/root rw", "[]", "root filesystem"},
	} {
		f, h := newFake(t, c.mounts)
		f.busy = "/tank/t/busy"
		if _, err := h.release("tank"); fmt.Sprint(f.calls) != c.calls || !strings.Contains(fmt.Sprint(err), c.err) {
			t.Errorf("%s: got %v, %v", name, f.calls, err)
		}
	}
}

func TestInvalidPoolName(t *testing.T) {
	_, h := newFake(t, "")
	for _, pool := range []string{"", "tank/a"} {
		if _, err := h.release(pool); !strings.Contains(fmt.Sprint(err), "not the name") {
			t.Errorf("%q: %v", pool, err)
		}
	}
}
