//go:build guest

package blockers

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/poll"
)

// TestMain turns the binary into a blocker if TARN_HOLD is set. The blocker runs until its input ends.
func TestMain(m *testing.M) {
	kind, path, isBlocker := strings.Cut(os.Getenv("TARN_HOLD"), " ")
	if !isBlocker {
		os.Exit(m.Run())
	}
	var err error
	switch kind {
	case "cwd":
		err = os.Chdir(path)
	case "root":
		err = unix.Chroot(path)
	case "cover":
		if err = unix.Mount(path, "/held", "", unix.MS_BIND, ""); err == nil {
			err = os.Chdir("/held")
		}
	case "open", "map":
		var fd int
		if fd, err = unix.Open(path, unix.O_RDONLY, 0); err == nil && kind == "map" {
			_, err = unix.Mmap(fd, 0, 1, unix.PROT_READ, unix.MAP_SHARED)
			unix.Close(fd)
		}
	}
	fmt.Print(err)
	os.Stdout.Close()
	io.Copy(io.Discard, os.Stdin)
}

func start(t *testing.T, cmd *exec.Cmd) {
	_, err := cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
}

func hold(t *testing.T, how string, unshare uintptr) (pid int) {
	r, w, err := os.Pipe()
	must(t, err)
	defer r.Close()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.Stdout, cmd.SysProcAttr = []string{"TARN_HOLD=" + how}, w, &unix.SysProcAttr{Unshareflags: unshare}
	start(t, cmd)
	w.Close()
	must(t, r.SetDeadline(time.Now().Add(time.Minute)))
	if out, err := io.ReadAll(r); string(out) != "<nil>" {
		t.Fatalf("%s: %s, %v", how, out, err)
	}
	return cmd.Process.Pid
}

func try(line string) error {
	args := strings.Fields(line)
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", line, err, out)
	}
	return nil
}

func run(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		must(t, try(line))
	}
}

// retryCommand retries a command, because ZFS and udev set up a zvol in the background.
func retryCommand(t *testing.T, line string) {
	t.Helper()
	poll.Retry(t, line, func() error { return try(line) })
}

func TestExportSucceedsAfterRelease(t *testing.T) {
	if os.Getenv("TARN_GUEST") != "1" {
		t.Skip("creates pools: run it with hack/guest-tests")
	}
	const zvol = "/dev/zvol/held/v"
	dir, target := t.TempDir(), t.TempDir()
	for _, pool := range []string{"held", "held2"} {
		run(t, "truncate -s 128M "+dir+"/"+pool, "zpool create "+pool+" "+dir+"/"+pool)
		t.Cleanup(func() { retryCommand(t, "zpool destroy -f "+pool) })
		run(t, "zfs create -s -V 8M "+pool+"/v")
		retryCommand(t, "mkfs.ext4 -q /dev/zvol/"+pool+"/v")
	}
	run(t, "cp /bin/cat /held/cat", "mkdir /held/d /held2/d", "zfs snapshot held@s", "mount --make-shared /held2", "mount -t tmpfs t /held2/d")
	t.Cleanup(func() { run(t, "umount /held2/d") })
	hold(t, "cwd /held2", 0)
	hold(t, "open /dev/zvol/held2/v", 0)

	t.Run("namespaces", func(t *testing.T) {
		hold(t, "cover /held2", unix.CLONE_NEWNS)
		pid := hold(t, "cwd /held", unix.CLONE_NEWNS)
		if ended, err := Release("held"); err != nil || len(ended) != 1 || ended[0].PID != pid {
			t.Errorf("Release: %v, %v", ended, err)
		}
	})
	for _, c := range []struct{ name, mount, hold string }{
		{"cwd", "", "cwd /held"},
		{"root", "", "root /held/d"},
		{"exe", "", ""},
		{"file", "", "open /held/cat"},
		{"mapping", "", "map /held/cat"},
		{"snapshot", "", "open /held/.zfs/snapshot/s/cat"},
		{"open zvol", "", "open " + zvol},
		{"mounted zvol", zvol + " " + target, "cwd " + target},
		{"bind mount", "--bind /held/d " + target, "cwd " + target},
		{"foreign mounts", "--rbind /held2 /held/d", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			if strings.Contains(c.name, "zvol") {
				run(t, "udevadm settle")
				retryCommand(t, "test -b "+zvol)
			}
			if c.mount != "" {
				run(t, "mount "+c.mount)
			}
			if c.hold != "" {
				hold(t, c.hold, 0)
			}
			if c.name == "exe" {
				start(t, exec.Command("/held/cat"))
			}
			run(t, "udevadm settle")
			if try("zpool export -f held") == nil {
				t.Error("the export succeeded before Release")
			} else {
				found, err := Find("held")
				must(t, err)
				if ended, err := Release("held"); err != nil || len(ended) == 0 || !slices.Equal(found, ended) {
					t.Errorf("found %v, ended %v, %v", found, ended, err)
				}
				t.Log(found)
				retryCommand(t, "zpool export -f held")
			}
			run(t, "zpool import -d "+dir+"/held held")
		})
	}
	run(t, "udevadm settle")
	if found, err := Find("held2"); err != nil || len(found) != 3 {
		t.Errorf("the other pool has %v, %v, want two processes and a mount", found, err)
	}
}
