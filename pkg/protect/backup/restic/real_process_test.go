//go:build restic

package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/poll"
)

// resticBelow waits for the only restic that a process has started, and returns its ID.
func resticBelow(t *testing.T, parent int, verb string) (pid int) {
	poll.Until(t, "restic runs", func() bool {
		for _, entry := range must(os.ReadDir("/proc")) {
			pid, _ = strconv.Atoi(entry.Name())
			if procField(pid, "stat", 1) == strconv.Itoa(parent) && strings.HasPrefix(procField(pid, "cmdline", 0), "restic\x00"+verb) {
				return true
			}
		}
		return false
	})
	return pid
}

// daemon returns a command that repeats the test in its own mount namespace, or nil in that process.
func daemon(t *testing.T) *exec.Cmd {
	if os.Getenv("TARN_TEST_DAEMON") != "" {
		return nil
	}
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), must(os.Executable()), "-test.timeout=5m", "-test.run=^"+t.Name()+"$")
	cmd.Env = []string{"TARN_TEST_DAEMON=1", "PATH=" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "no_proxy=*"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	return cmd
}

func TestResticDiesWithTheDaemon(t *testing.T) {
	cmd := daemon(t)
	if cmd == nil {
		f := newFixture(t)
		f.env["RESTIC_PASSWORD_FILE"] = t.TempDir() + "/fifo" // blocks restic without output, so without SIGPIPE
		ok(t, unix.Mkfifo(f.env["RESTIC_PASSWORD_FILE"], 0o600))
		t.Fatal(f.putNew(t.Context()))
	}
	ok(t, cmd.Start())
	pid := resticBelow(t, cmd.Process.Pid, "backup")
	defer must(os.FindProcess(pid)).Kill()
	ok(t, cmd.Process.Kill())
	fails(t, cmd.Wait(), "killed")
	poll.Until(t, "restic ends", func() bool { return procField(pid, "cmdline", 0) == "" })
}

func TestIsolation(t *testing.T) {
	if cmd := daemon(t); cmd != nil {
		ok(t, cmd.Run())
		return
	}
	f, self, source, other := newFixture(t), os.Getpid(), t.TempDir(), t.TempDir()
	s, nice := f.serve("restic"), procField(self, "stat", 16)
	f.config.BytesPerSecond = 1 << 20
	has := func(pid int, file, text string, want bool) {
		t.Helper()
		if strings.Contains(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file)))), text) != want {
			t.Errorf("%s contains %q: want %v", file, text, want)
		}
	}
	ok(t, errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""), unix.Mount("tmpfs", other, "tmpfs", 0, "")))
	kill := s.stuck(t, "POST .*/data/", func(ctx context.Context) error { return errOf(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)) })
	pid := resticBelow(t, self, "backup")
	ok(t, unix.Unmount(other, 0))
	has(pid, "mountinfo", other, false)
	has(pid, "mountinfo", f.config.WorkDir, true)
	has(self, "mountinfo", f.config.WorkDir, false)
	has(pid, "environ", "TARN_TEST", false)
	has(pid, "environ", "no_proxy=*", true)
	has(pid, "cmdline", "url-secret", false)
	has(pid, "cmdline", "--limit-upload=1024", true)
	has(pid, "oom_score_adj", "1000", true)
	priority, _, _ := unix.Syscall(unix.SYS_IOPRIO_GET, 1, uintptr(pid), 0)
	equal(t, priority, 2<<13|7)
	equal(t, procField(pid, "stat", 16), strconv.Itoa(min(max(must(strconv.Atoi(nice)), 0)+10, 19)))
	kill()

	id := f.put(random(10))
	kill = s.stuck(t, ".", func(ctx context.Context) error { return f.ReadImage(ctx, id, 1<<20, io.Discard) })
	pid = resticBelow(t, self, "dump")
	has(pid, "cmdline", "--limit", false)
	equal(t, []string{procField(self, "stat", 16), procField(pid, "stat", 16)}, []string{nice, nice})
	kill()

	done := make(chan error, 1)
	s.answer(".", hang)
	go func() { done <- f.putNew(t.Context()) }()
	ok(t, unix.Kill(resticBelow(t, self, "backup"), unix.SIGKILL))
	poll.Until(t, "the call returns", func() bool { return len(done) > 0 })
	fails(t, <-done, "restic backup ended early (signal: killed)")
}

func TestChroot(t *testing.T) {
	if cmd := daemon(t); cmd != nil {
		ok(t, cmd.Run())
		return
	}
	f, source, root, path := newFixture(t), t.TempDir(), t.TempDir(), must(filepath.EvalSymlinks(must(exec.LookPath("restic"))))
	ok(t, errors.Join(unix.Mount("tmpfs", root, "tmpfs", 0, ""), os.Mkdir(root+"/dev", 0o700), os.WriteFile(root+"/dev/null", nil, 0o600)))
	mounts := map[string]string{"/proc": "/proc", "/only-host": filepath.Dir(path), "/repository": f.dir, "/source": source}
	for _, dir := range must(filepath.Glob("/lib*")) { // the build of conda-forge needs the dynamic loader
		mounts[dir] = dir
	}
	for to, from := range mounts {
		ok(t, errors.Join(os.Mkdir(root+to, 0o700), unix.Mount(from, root+to, "", unix.MS_BIND|unix.MS_REC, "")))
	}
	programs := []*Program{Find(path), Find("/only-host/restic"), Find("")}
	ok(t, errors.Join(unix.Chroot(root), os.Chdir("/"), os.Setenv("PATH", "/only-host")))
	f.config.Repository = "/repository"
	for _, f.config.Program = range programs {
		ok(t, errOf(f.SaveFiles(t.Context(), bind("/source"), Parent{}, nil, nil)))
		f.ran("version backup")
	}
}

// Each ZFS snapshot has another device number, as each overlay does here.
func TestAnotherDeviceStoresNoDirectoryAgain(t *testing.T) {
	f, source := newFixture(t), t.TempDir()
	for i := range 200 {
		ok(t, os.MkdirAll(fmt.Sprintf("%s/lower/%d/%x", source, i, random(8)), 0o700))
	}
	ok(t, os.Mkdir(source+"/empty", 0o700))
	var uploaded []int64
	var parent Parent
	for i := range 2 {
		view := fmt.Sprintf("%s/view%d", source, i) // both stay mounted, so that their numbers differ
		ok(t, errors.Join(os.Mkdir(view, 0o700), unix.Mount("overlay", view, "overlay", unix.MS_RDONLY, "lowerdir="+source+"/lower:"+source+"/empty")))
		t.Cleanup(func() { ok(t, unix.Unmount(view, unix.MNT_DETACH)) })
		saved := must(f.SaveFiles(t.Context(), bind(view), parent, nil, nil))
		parent, uploaded = Parent{ID: saved.ID}, append(uploaded, saved.UploadedBytes)
	}
	if uploaded[1]*10 > uploaded[0] {
		t.Errorf("the two backups have uploaded %v bytes", uploaded)
	}
}

func TestAnUnknownVersionRestores(t *testing.T) {
	f, data, future := newFixture(t), random(1000), t.TempDir()+"/restic"
	id := f.put(data)
	ok(t, os.WriteFile(future, []byte(`#!/bin/sh
[ -z "$RESTIC_FEATURES" ] || export RESTIC_FEATURES=removed-by-now
[ "$1$RESTIC_FEATURES" != version ] || exec echo restic 7.0.0
exec restic "$@"
`), 0o700))
	f.config.Program = Find(future)
	equal(t, must(f.config.Program.Version(t.Context(), f.config.Runner)), "7.0.0")
	f.holds(id, data)
	f.holds(f.put(data[1:]), data[1:])
}
