package check

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// host reads system files, such as those in /proc, /sys and /etc. These reads cannot block on a
// pool or on the network. root is "/" except in tests.
type host struct{ root string }

func (h host) path(name string) string { return filepath.Join(h.root, name) }

// read returns the content of a file without surrounding white space.
func (h host) read(name string) (string, error) {
	b, err := os.ReadFile(h.path(name))
	return strings.TrimSpace(string(b)), err
}

// kernelOptions returns the build configuration of the running kernel.
func (h host) kernelOptions() (string, error) {
	release, err := h.read("proc/sys/kernel/osrelease")
	if err != nil {
		return "", err
	}
	return h.read("boot/config-" + release)
}

func (h host) exists(name string) bool {
	_, err := os.Lstat(h.path(name))
	return err == nil
}

// glob returns the matching paths, relative to the root.
func (h host) glob(pattern string) []string {
	list, err := filepath.Glob(h.path(pattern))
	if err != nil {
		return nil // malformed pattern
	}
	for i, p := range list {
		list[i] = strings.TrimPrefix(strings.TrimPrefix(p, filepath.Clean(h.root)), "/")
	}
	return list
}

// process is a user process or a kernel thread.
type process struct {
	pid int
	// start is the start time of the process, in seconds since boot.
	start float64
}

// ticksPerSecond is USER_HZ, the time unit of proc(5), on all architectures that Go
// supports.
const ticksPerSecond = 100

// processes returns the live processes with the given names, oldest first.
func (h host) processes(names ...string) []process {
	var list []process
	pids, err := procs.List(os.DirFS(h.path("proc")))
	if err != nil {
		return nil
	}
	for _, pid := range pids {
		dir := "proc/" + strconv.Itoa(pid)
		// Reading stat waits for a process that hangs in execve (do_task_stat in fs/proc/array.c), but comm never waits.
		if comm, err := h.read(dir + "/comm"); err == nil && !slices.Contains(names, comm) {
			continue
		}
		stat, err := h.read(dir + "/stat")
		if err != nil {
			continue // the process has exited
		}
		for _, name := range names {
			_, rest, found := strings.Cut(stat, " ("+name+") ")
			fields := strings.Fields(rest)
			// In proc_pid_stat(5), state is field 3 and starttime is field 22. States Z and X mean that
			// the process has exited.
			if !found || len(fields) < 20 || fields[0] == "Z" || fields[0] == "X" {
				continue
			}
			if ticks, err := strconv.ParseFloat(fields[19], 64); err == nil {
				list = append(list, process{pid: pid, start: ticks / ticksPerSecond})
			}
		}
	}
	slices.SortFunc(list, func(a, b process) int { return int(a.start*ticksPerSecond) - int(b.start*ticksPerSecond) })
	return list
}

// mounts returns the mount table of this process.
func (h host) mounts() ([]mount.Info, error) { return mount.TableOf(h.path("proc/self")) }

// hasSocket reports whether any socket path in /proc/net/unix contains the given name.
func (h host) hasSocket(name string) bool {
	sockets, err := h.read("proc/net/unix")
	return err == nil && strings.Contains(sockets, name)
}

type clockState struct {
	now          time.Time
	synchronized bool
}

// earliest is the oldest plausible date. A clock that shows an older date was never set.
var earliest = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)

// kernelClock reads the clock state. The adjtimex(2) call is read-only, because no mode bits
// are set.
func kernelClock() (clockState, error) {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	return clockState{now: time.Now(), synchronized: state != unix.TIME_ERROR && t.Status&unix.STA_UNSYNC == 0}, err
}

// checkClock checks that the clock is synchronized. Snapshot times and NFS file times depend
// on it.
func (c *Checker) checkClock() Finding {
	s, err := c.clock()
	const sync = "start a time service: systemctl start systemd-timesyncd, or chrony"
	switch {
	case err != nil:
		return fail("clock", sync, "cannot be read: %v", err)
	case s.now.Before(earliest):
		return fail("clock", sync, "was never set, it shows %s", s.now.UTC().Format(time.RFC3339))
	case !s.synchronized:
		return warn("clock", sync, "%s, not synchronized by a time service", s.now.UTC().Format(time.RFC3339))
	}
	return ok("clock", "%s, synchronized", s.now.UTC().Format(time.RFC3339))
}

// module checks that all the named kernel modules are loaded, built in or installed.
// Installed modules are loaded on demand.
func (c *Checker) module(what string, names ...string) Finding {
	var found []string
	for _, name := range names {
		switch {
		case c.host.exists("sys/module/" + name):
			found = append(found, name+" loaded")
		case c.hasModule(name):
			found = append(found, name+" can be loaded")
		default:
			return fail(what, c.host.distribution().Module(name), "%s is neither loaded nor installed for this kernel", name)
		}
	}
	return ok(what, "%s", strings.Join(found, ", "))
}

// hasModule reports whether a module is installed for the running kernel or built into it
// (modprobe(8)). File names may have dashes where module names have underscores.
func (c *Checker) hasModule(name string) bool {
	release, err := c.host.read("proc/sys/kernel/osrelease")
	if err != nil {
		return false
	}
	dir := "lib/modules/"
	if c.host.distribution().Family == distro.NixOS {
		dir = "run/booted-system/kernel-modules/" + dir
	}
	for _, list := range []string{"modules.dep", "modules.builtin"} {
		text, err := c.host.read(dir + release + "/" + list)
		if err == nil && strings.Contains(strings.ReplaceAll(text, "-", "_"), "/"+name+".ko") {
			return true
		}
	}
	return false
}
