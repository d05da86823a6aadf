// Package hostroot lets a process in a container use the host's tools and paths.
package hostroot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// hostPath lists the directories of the host's tools. NixOS uses the last two.
const hostPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/run/wrappers/bin:/run/current-system/sw/bin"

// Enter chroots into the host's root directory, so that all tools and paths are
// those of the host. It fails if the process is not in the host's namespaces. Call it only
// once.
func Enter(root string) error {
	if !IsInContainer(root) {
		return nil
	}
	if _, err := os.Stat(filepath.Join(root, "usr")); err != nil {
		return fmt.Errorf("--host-root %s is not a host's root directory: %w", root, err)
	}
	if err := unix.Chroot(root); err != nil {
		return fmt.Errorf("cannot enter --host-root %s: %w", root, err)
	}
	if err := os.Chdir("/"); err != nil {
		return err
	}
	if err := checkHostNamespaces("/proc", os.Getpid()); err != nil {
		return err
	}
	return os.Setenv("PATH", hostPath)
}

// IsInContainer reports whether the host's root directory differs from that of the process.
func IsInContainer(hostRoot string) bool { return hostRoot != "" && hostRoot != "/" }

// checkHostNamespaces verifies that the process is in the host's PID, network and IPC
// namespaces. proc is the host's /proc.
//
// Without this check, errors would appear only later. LIO portals would listen in the wrong
// network namespace, and hung child processes would not be found.
func checkHostNamespaces(proc string, pid int) error {
	// The link /proc/self in the host's /proc shows this process's PID on the host (proc(5)). If
	// that PID differs from pid, the process is in a separate PID namespace.
	if self, err := os.Readlink(filepath.Join(proc, "self")); err != nil || self != strconv.Itoa(pid) {
		return fault.New(fault.Precondition, "this process is not in the host's PID namespace (host PID %q, own PID %d): give the pod hostPID: true", self, pid)
	}
	for _, n := range []struct{ name, setting string }{{"net", "hostNetwork"}, {"ipc", "hostIPC"}} {
		own, err := os.Readlink(filepath.Join(proc, "self/ns", n.name))
		hosts, err2 := os.Readlink(filepath.Join(proc, "1/ns", n.name))
		err = errors.Join(err, err2)
		if errors.Is(err, fs.ErrPermission) {
			return nil // an unprivileged process cannot read the links, so skip the check
		}
		if err != nil {
			return fmt.Errorf("cannot check whether this process is in the host's namespaces: %w", err)
		}
		if own != hosts {
			return fault.New(fault.Precondition, "this process is not in the host's %s namespace: give the pod %s: true", n.name, n.setting)
		}
	}
	return nil
}
