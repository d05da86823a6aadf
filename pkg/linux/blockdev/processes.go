package blockdev

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// ProcessUser is like MountUser, but also looks for a process that has one of the devices open or mapped. It ignores
// multipathd, which always has its disks open for health checks.
//
// If it finds no user, but cannot read all files of a process, its error wraps procs.ErrTimeout.
func (h Host) ProcessUser(ctx context.Context, devices procs.Devices) (name, user string, err error) {
	if name, user, err = h.MountUser(ctx, devices); user != "" || err != nil {
		return name, user, err
	}
	var failure error
	err = h.processes().Walk(ctx, devices, func(p procs.Process, err error) {
		failed := cmp.Or(err, p.Unread)
		isBystander := len(p.Files) == 0 && failed == nil
		if isBystander || procs.IsGone(err) || h.Processes.Command(p.PID) == "multipathd" {
			return
		}
		failure = cmp.Or(failure, failed)
		if user == "" && len(p.Files) > 0 {
			name, user = cmp.Or(devices[p.Files[0].BlockDevice], devices[p.Files[0].Device]), fmt.Sprintf("open in process %d", p.PID)
		}
	})
	if user != "" {
		return name, user, nil
	}
	return "", "", cmp.Or(err, failure)
}

// MountUser looks for a process in whose mount namespace one of the devices is mounted or bind-mounted. It returns the
// device's name and a description of the use. It reads no files of the processes, so a hung one does not affect it.
func (h Host) MountUser(ctx context.Context, devices procs.Devices) (name, user string, err error) {
	var failure error
	err = h.processes().WalkMounts(ctx, func(pid int, table []mount.Info, err error) {
		failure = cmp.Or(failure, err)
		if device, target := findMount(table, devices); device != "" && user == "" {
			name, user = device, fmt.Sprintf("mounted or bound at %s for process %d", target, pid)
		}
	})
	if user != "" {
		return name, user, nil
	}
	return "", "", cmp.Or(err, failure)
}

// processes includes the caller, which can have a device open for another operation.
func (h Host) processes() procs.Reader {
	r := h.Processes
	r.WalksCaller = true
	return r
}

// openerOf describes a process that has the device node open or mapped, or returns "". This finds
// programs that do not open the device exclusively, such as virtual machines.
//
// It skips udev, which briefly opens a device after every change. Unlike ProcessUser, it judges a process that hangs
// by the files that could be read, which include all open ones in /dev. Otherwise any hung process would block every zvol.
func (h Host) openerOf(ctx context.Context, node string) (opener string, _ error) {
	major, minor, isBlock := h.Number(node)
	if !isBlock {
		return "", nil
	}
	number := unix.Mkdev(major, minor)
	err := h.processes().Walk(ctx, procs.Devices{number: filepath.Base(node)}, func(p procs.Process, _ error) {
		hasNode := slices.ContainsFunc(p.Files, func(f procs.File) bool { return f.BlockDevice == number })
		if !hasNode || opener != "" {
			return
		}
		if command := h.Processes.Command(p.PID); !strings.Contains(command, "udev") {
			opener = fmt.Sprintf("%s (process %d)", command, p.PID)
		}
	})
	return opener, err
}

func findMount(table []mount.Info, devices procs.Devices) (name, target string) {
	for _, i := range table {
		if name := devices[unix.Mkdev(uint32(i.Major), uint32(i.Minor))]; name != "" {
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
