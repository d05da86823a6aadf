package procs

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/test/poll"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func devicesOf(t *testing.T, path string) Devices {
	t.Helper()
	file, ok := StatCached(path, 0)
	if !ok {
		t.Fatalf("cannot read %s", path)
	}
	return Devices{unix.Mkdev(file.Dev_major, file.Dev_minor): ""}
}

func TestOpenFilesShowTheirAccess(t *testing.T) {
	dir := t.TempDir()
	written, createErr := os.Create(dir + "/file")
	read, readErr := os.Open(dir + "/file")
	opened, openErr := os.Open(dir)
	must(t, createErr, readErr, openErr)
	child := exec.CommandContext(t.Context(), "sleep", "infinity")
	child.ExtraFiles = []*os.File{written, read, opened}
	must(t, child.Start(), written.Close(), read.Close(), opened.Close())
	devices := devicesOf(t, dir)
	for fd, want := range map[string]File{"3": {IsRegular: true, IsWritable: true}, "4": {IsRegular: true}, "5": {}} {
		l := link{path: Host.dirOf(child.Process.Pid) + "/fd/" + fd}
		if got := Host.linkedFile(l, devices); got == nil || got.IsRegular != want.IsRegular || got.IsWritable != want.IsWritable {
			t.Errorf("descriptor %s is %+v, want %+v", fd, got, want)
		}
		if got := Host.linkedFile(l, Devices{1: ""}); got != nil {
			t.Errorf("descriptor %s is on another device: %+v", fd, got)
		}
	}
	must(t, child.Process.Kill())
	_ = child.Wait() // it was killed
	if _, err := Host.Inspect(child.Process.Pid, devices); !IsGone(err) {
		t.Errorf("after the exit: %v", err)
	}
}

// fakeProcess creates a process whose descriptor 3 is a file in the same filesystem.
func fakeProcess(t *testing.T, r Reader, pid int) (dir string) {
	t.Helper()
	dir = r.dirOf(pid)
	must(t, os.MkdirAll(dir+"/fd", 0o755), os.MkdirAll(dir+"/ns", 0o755), os.MkdirAll(dir+"/map_files", 0o755), os.WriteFile(dir+"/maps", nil, 0o600),
		os.Symlink("/no-program", dir+"/exe"), os.Symlink("mnt:[1]", dir+"/ns/mnt"), os.Symlink(dir+"/exe-file", dir+"/fd/3"), os.WriteFile(dir+"/exe-file", nil, 0o600))
	return dir
}

func TestHungProcessIsReportedAsUnread(t *testing.T) {
	r := Reader{Dir: t.TempDir(), Timeout: time.Second}
	maps := fakeProcess(t, r, 7) + "/maps"
	must(t, os.Remove(maps), unix.Mkfifo(maps, 0o600)) // opening it waits for a writer
	fakeProcess(t, r, 8)
	walk := func() map[int]Process {
		all := map[int]Process{}
		must(t, r.Walk(t.Context(), devicesOf(t, r.Dir), func(p Process, err error) { must(t, err); all[p.PID] = p }))
		return all
	}
	for range 2 {
		all := walk()
		if hung := all[7]; !errors.Is(hung.Unread, ErrTimeout) || !strings.Contains(hung.Unread.Error(), maps) || len(hung.Files) != 1 {
			t.Errorf("the hung process is %+v", hung)
		}
		if other := all[8]; other.Unread != nil || len(other.Files) != 1 {
			t.Errorf("the other process is %+v", other)
		}
		r.Timeout = time.Hour // a retry must not start another read
	}
	writer, err := os.OpenFile(maps, os.O_WRONLY, 0)
	must(t, err, os.Remove(maps), os.WriteFile(maps, nil, 0o600), writer.Close())
	poll.Until(t, "a complete inspection", func() bool { return walk()[7].Unread == nil })
}

func TestWalkFindsTheChildOfAnExitedProcess(t *testing.T) {
	r := Reader{Dir: t.TempDir(), Timeout: time.Minute}
	fakeProcess(t, r, 7)
	var seen []int
	must(t, r.Walk(t.Context(), nil, func(p Process, _ error) {
		if seen = append(seen, p.PID); p.PID == 7 {
			fakeProcess(t, r, 8)
		}
	}))
	if !slices.Equal(seen, []int{7, 8}) {
		t.Errorf("visited %v", seen)
	}
}

func TestMappingsAreFoundByTheirDevice(t *testing.T) {
	r := Reader{Dir: t.TempDir(), Timeout: time.Minute}
	dir := fakeProcess(t, r, 7)
	devices := devicesOf(t, r.Dir)
	devices[unix.Mkdev(0, 0x2a)] = ""
	maps := "00001000-00002000 rw-s 00000000 00:2a 3 /srv/data base\n00003000-00004000 rw-p 00000000 00:00 0 \n"
	must(t, os.WriteFile(dir+"/maps", []byte(maps), 0o600), os.Rename(dir+"/fd/3", dir+"/map_files/1000-2000"), os.Symlink(dir, dir+"/map_files/3000-4000"))
	if p, err := r.Inspect(7, devices); err != nil || len(p.Files) != 1 || !p.Files[0].IsRegular {
		t.Errorf("got %+v: %v", p, err)
	}
}

func TestMountsOfAMovedProcessAreRefused(t *testing.T) {
	r := Reader{Dir: t.TempDir(), Timeout: time.Minute}
	dir := fakeProcess(t, r, 7)
	p, err := r.Inspect(7, nil)
	link := filepath.Join(dir, "ns/mnt")
	must(t, err, os.Symlink("/", dir+"/root"), os.WriteFile(dir+"/mountinfo", nil, 0o600), os.Remove(link), os.Symlink("mnt:[2]", link))
	if _, err := r.Mounts(p); !errors.Is(err, ErrMoved) {
		t.Errorf("got %v", err)
	}
}

// hangOn makes the file behind a link hang until the test ends. Each other link leads to block device 1.
func hangOn(t *testing.T, r *Reader, hung string) {
	r.Stat = func(link string) (File, bool) {
		if link == hung {
			<-t.Context().Done()
		}
		return File{BlockDevice: 1}, strings.Contains(link, "/fd/")
	}
}

func TestWalkEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Reader{Dir: t.TempDir(), Timeout: time.Hour}
		hangOn(t, &r, fakeProcess(t, r, 7)+"/cwd")
		fakeProcess(t, r, 8)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var seen []int
		start := time.Now()
		err := r.Walk(ctx, Devices{1: "sda"}, func(p Process, _ error) { seen = append(seen, p.PID) })
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Second || !slices.Equal(seen, []int{8}) {
			t.Errorf("visited %v in %s: %v", seen, time.Since(start), err)
		}
	})
}

func TestHungFileHidesNoDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Reader{Dir: t.TempDir(), Timeout: time.Second}
		dir := fakeProcess(t, r, 7)
		hangOn(t, &r, dir+"/cwd")
		must(t, os.Symlink("/dev/sda", dir+"/fd/4"))
		p, err := r.Inspect(7, Devices{1: "sda"})
		must(t, err)
		if !errors.Is(p.Unread, ErrTimeout) || len(p.Files) != 1 || p.Files[0].Path != "/dev/sda" {
			t.Errorf("got %+v", p)
		}
	})
}

// Each link in map_files waits for the same lock, even in readlink(2).
func TestNoMappingIsFollowedAfterATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Reader{Dir: t.TempDir(), Timeout: time.Second}
		dir := fakeProcess(t, r, 7)
		maps := "1-2 rw-s 0 00:01 3 /dev/zero\n3-4 rw-s 0 00:01 4 /dev/zero\n"
		must(t, os.WriteFile(dir+"/maps", []byte(maps), 0o600), os.Symlink("/dev/zero", dir+"/map_files/3-4"))
		r.Stat = func(link string) (File, bool) {
			if strings.Contains(link, "/map_files/") {
				<-t.Context().Done()
			}
			return File{}, false
		}
		start := time.Now()
		p, err := r.Inspect(7, Devices{1: "sda"})
		if err != nil || !errors.Is(p.Unread, ErrTimeout) || time.Since(start) != r.Timeout {
			t.Errorf("got %+v after %s: %v", p, time.Since(start), err)
		}
	})
}

func TestWalkMountsReadsEachViewOnce(t *testing.T) {
	r := Reader{Dir: t.TempDir(), Timeout: time.Minute}
	for pid, root := range map[int]string{6: "/", 7: "/", 8: "/jail"} {
		dir := fakeProcess(t, r, pid)
		must(t, os.Symlink(root, dir+"/root"), os.WriteFile(dir+"/mountinfo", nil, 0o600))
	}
	must(t, os.Mkdir(r.dirOf(9), 0o755)) // it has exited
	var seen []int
	must(t, r.WalkMounts(t.Context(), func(pid int, _ []mount.Info, err error) { must(t, err); seen = append(seen, pid) }))
	if !slices.Equal(seen, []int{6, 8}) {
		t.Errorf("visited %v", seen)
	}
}
