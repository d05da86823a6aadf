package blockdev

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// ProcessUser looks for a process that uses one of the given devices. A device is in use if the
// process has it open, or if it is mounted or bind-mounted in the mount namespace of the
// process. ProcessUser returns the device's name and a description of the use. devices maps
// MAJOR:MINOR to device names.
func (h Host) ProcessUser(devices map[string]string) (name, user string, err error) {
	processes, err := listDir(h.Proc)
	if err != nil {
		return "", "", err
	}
	tables := map[string]map[int]mount.Info{} // by mount namespace
	for _, pid := range processes {
		if _, err := strconv.Atoi(pid); err != nil {
			continue
		}
		dir := filepath.Join(h.Proc, pid)
		namespace, err := os.Readlink(filepath.Join(dir, "ns/mnt"))
		if hasExited(err) {
			continue
		}
		if err != nil {
			return "", "", err
		}
		table, seen := tables[namespace]
		if !seen {
			list, err := mount.TableOf(dir)
			if hasExited(err) {
				continue
			}
			if err != nil {
				return "", "", err
			}
			if name, target := findMount(list, devices); name != "" {
				return name, fmt.Sprintf("mounted or bound at %s for process %s", target, pid), nil
			}
			table = map[int]mount.Info{}
			for _, i := range list {
				table[i.ID] = i
			}
			tables[namespace] = table
		}
		if name, err := h.openedBy(dir, table, devices); err != nil {
			return "", "", err
		} else if name != "" {
			return name, "open in process " + pid, nil
		}
	}
	return "", "", nil
}

// hasExited reports whether err means that the process exited during the scan.
func hasExited(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL)
}

// localTypes lists the filesystem types that can contain device nodes and on which stat(2)
// is safe to call. On other filesystems, such as NFS, the call can hang.
var localTypes = map[string]bool{
	"devtmpfs": true, "tmpfs": true, "ramfs": true, "rootfs": true, "overlay": true,
	"ext4": true, "ext3": true, "ext2": true, "xfs": true, "btrfs": true,
}

// openedBy returns the name of a device that the process has open, or "". The multipathd
// process is ignored, because it always has its disks open for health checks.
func (h Host) openedBy(process string, table map[int]mount.Info, devices map[string]string) (string, error) {
	if comm, _ := readAttribute(process, "comm"); comm == "multipathd" {
		return "", nil
	}
	files, err := openFiles(process)
	if err != nil && !hasExited(err) {
		return "", err
	}
	for _, f := range files {
		if on, ok := table[mountID(filepath.Join(process, "fdinfo", filepath.Base(f.link)))]; ok && localTypes[on.FSType] {
			if major, minor, ok := h.Number(f.link); ok {
				if name := devices[fmt.Sprintf("%d:%d", major, minor)]; name != "" {
					return name, nil
				}
			}
			continue
		}
		for _, name := range devices {
			if f.target == filepath.Join(h.Dev, name) {
				return name, nil
			}
		}
	}
	return "", nil
}

// mountID returns the mount ID from an fdinfo file (proc(5)), or -1 if it is unknown.
func mountID(fdinfo string) int {
	content, err := os.ReadFile(fdinfo)
	if err != nil {
		return -1
	}
	for line := range strings.Lines(string(content)) {
		if text, ok := strings.CutPrefix(line, "mnt_id:"); ok {
			if id, err := strconv.Atoi(strings.TrimSpace(text)); err == nil {
				return id
			}
		}
	}
	return -1
}

// openerOf describes a process that has the device node open, or returns "". This finds
// programs that do not open the device exclusively, such as virtual machines.
//
// Unlike ProcessUser, openerOf skips processes that it cannot inspect. It also skips udev,
// because udev briefly opens a device after every change.
func (h Host) openerOf(node string) string {
	major, minor, isBlock := h.Number(node)
	isDevice := func(f openFile) bool {
		if f.target == node {
			return true
		}
		// Compare device numbers, because the device can have a different path inside a container.
		// Do so only for files under /dev, because stat can hang on other files.
		if !isBlock || !strings.HasPrefix(f.target, "/dev/") {
			return false
		}
		ma, mi, ok := h.Number(f.link)
		return ok && ma == major && mi == minor
	}
	processes, _ := filepath.Glob(filepath.Join(h.Proc, "[0-9]*")) // The pattern is valid.
	for _, process := range processes {
		if files, _ := openFiles(process); !slices.ContainsFunc(files, isDevice) {
			continue
		}
		if comm, _ := readAttribute(process, "comm"); !strings.Contains(comm, "udev") {
			return fmt.Sprintf("%s (process %s)", comm, filepath.Base(process))
		}
	}
	return ""
}

// openFile is a link in /proc/PID/fd and the path that it points to.
type openFile struct{ link, target string }

// openFiles returns the open files of a process, without sockets and pipes.
func openFiles(process string) ([]openFile, error) {
	entries, err := os.ReadDir(filepath.Join(process, "fd"))
	var files []openFile
	for _, e := range entries {
		link := filepath.Join(process, "fd", e.Name())
		// Readlink fails if the file was closed during the scan.
		if target, err := os.Readlink(link); err == nil && strings.HasPrefix(target, "/") {
			files = append(files, openFile{link, target})
		}
	}
	return files, err
}

func findMount(table []mount.Info, devices map[string]string) (name, target string) {
	for _, i := range table {
		if name := devices[fmt.Sprintf("%d:%d", i.Major, i.Minor)]; name != "" {
			return name, i.Target
		}
		if i.FSType != "devtmpfs" {
			continue
		}
		for _, name := range devices {
			if i.Root == "/"+name {
				return name, i.Target
			}
		}
	}
	return "", ""
}
