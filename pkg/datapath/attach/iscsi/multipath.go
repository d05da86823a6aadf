package iscsi

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// multipath is a device-mapper map that multipathd built over a disk.
type multipath struct {
	dm   string // dm-N
	name string // the name that the multipath tools use
}

// multipathOf returns the multipath map that contains a disk. It recognizes a multipath map
// by the prefix "mpath-" in the device-mapper UUID (multipath-tools,
// libmultipath/devmapper.h).
func (a *Attacher) multipathOf(diskName string) (multipath, bool, error) {
	holders, err := a.holders(diskName)
	if err != nil {
		return multipath{}, false, err
	}
	for _, h := range holders {
		dir := filepath.Join(a.sys, "block", h, "dm")
		if uuid, err := attribute(dir, "uuid"); err == nil && strings.HasPrefix(uuid, "mpath-") {
			name, err := attribute(dir, "name")
			return multipath{dm: h, name: name}, err == nil && name != "", nil
		}
	}
	return multipath{}, false, nil
}

// holders returns the devices that are stacked on a block device.
func (a *Attacher) holders(name string) ([]string, error) {
	return a.listDir(filepath.Join(a.sys, "block", name, "holders"))
}

// listDir returns the names in a directory. A missing directory counts as empty.
func (a *Attacher) listDir(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fault.New(fault.Unavailable, "%w", err)
	}
	list := make([]string, len(entries))
	for i, e := range entries {
		list[i] = e.Name()
	}
	return list, nil
}

// waitClaim waits until it is clear whether multipathd claims the disk. If so, it returns
// the device name of the multipath map. Otherwise it returns the name of the disk.
//
// waitClaim queries both udev and multipathd, because udev alone is unreliable. udev can
// report that a new disk is not a multipath member just before multipathd builds a map for
// that disk. This happens in multipath-tools 0.9.4 with "find_multipaths no".
//
// If multipathd is not running, no map can appear, and current multipath-tools claim no disk
// (libmultipath/valid.c, is_path_valid). waitClaim then only waits until the disk can be opened.
// udev can take much longer, because all disks share its queue.
func (a *Attacher) waitClaim(ctx context.Context, t attach.Target, d disk, number string) (string, error) {
	var m multipath
	var unlisted time.Time
	claimed := false
	err := poll(ctx, a.deviceTimeout, func() (bool, error) {
		found, ok, err := a.multipathOf(d.name)
		if err != nil || ok {
			m = found
			return ok, err
		}
		handled, byMultipath := a.readUdevRecord(number)
		claimed = byMultipath
		switch {
		case claimed:
			return false, nil
		case !a.isMultipathdRunning():
			return handled || a.wasRead(d), nil
		case !handled:
			return false, nil
		}
		known, mapped := a.queryMultipathd(ctx, d.name)
		switch {
		case mapped:
			claimed = true
			return false, nil
		case known:
			return true, nil
		case unlisted.IsZero():
			unlisted = time.Now()
		}
		return time.Since(unlisted) > a.unlistedTimeout, nil
	})
	switch {
	case errors.Is(err, errPollTimeout) && claimed:
		return "", fault.New(fault.Unavailable, "multipathd claimed disk %s of %s but created no map within %s: see multipathd's log",
			d.name, t.IQN, a.deviceTimeout)
	case errors.Is(err, errPollTimeout), err == nil && m.dm == "":
		// Use the disk directly, even if udev has not processed it in time. This is safe, because
		// multipathd cannot claim a disk that is already in use.
		return d.name, nil
	case err != nil:
		return "", err
	}
	return m.dm, a.checkMap(m, t)
}

// readUdevRecord looks up a block device in udev's database. The first result is true if
// udev has processed the device. The second is true if DM_MULTIPATH_DEVICE_PATH is 1
// (claimed by multipath) or 2 (not yet decided).
func (a *Attacher) readUdevRecord(number string) (handled, byMultipath bool) {
	if _, err := os.Stat(filepath.Join(a.udev, "control")); err != nil {
		return true, false // udev is not running
	}
	record, err := os.ReadFile(filepath.Join(a.udev, "data", "b"+number))
	if err != nil {
		return false, false
	}
	lines := strings.Split(string(record), "\n")
	return true, slices.Contains(lines, "E:DM_MULTIPATH_DEVICE_PATH=1") || slices.Contains(lines, "E:DM_MULTIPATH_DEVICE_PATH=2")
}

// isMultipathdRunning reports whether a socket of multipathd is open. multipathd listens on
// an abstract socket. Version 0.10 and later have a second socket in /run.
func (a *Attacher) isMultipathdRunning() bool {
	sockets, err := os.ReadFile(filepath.Join(a.proc, "net/unix"))
	return err == nil && strings.Contains(string(sockets), "/multipathd")
}

// queryMultipathd reports whether multipathd lists a disk, and whether the disk is in a map.
// Blacklisted disks are never listed.
func (a *Attacher) queryMultipathd(ctx context.Context, diskName string) (known, mapped bool) {
	out, err := a.run.Run(ctx, run.Cmd{Tool: "multipathd", Args: []string{"show", "paths", "raw", "format", "%d %m"}})
	if err != nil {
		return false, false
	}
	for line := range strings.Lines(string(out)) {
		if fields := strings.Fields(line); len(fields) == 2 && fields[0] == diskName {
			return true, fields[1] != "[orphan]"
		}
	}
	return false, false
}

// checkMap rejects a map that contains another volume's disk. This can happen because
// multipath groups disks by only the first 25 digits of the serial.
func (a *Attacher) checkMap(m multipath, t attach.Target) error {
	slaves, err := a.listDir(filepath.Join(a.sys, "block", m.dm, "slaves"))
	if err != nil {
		return err
	}
	for _, name := range slaves {
		d := disk{name: name, scsi: filepath.Join(a.sys, "block", name, "device")}
		if got := serialOf(d); got != t.Serial {
			return fault.New(fault.Precondition, "cannot use multipath map %s: it contains disk %s with serial %q, but the volume has serial %q",
				m.name, name, got, t.Serial)
		}
	}
	return nil
}

// flushMap flushes and removes a multipath map. It retries while the map is in use, because
// udev occasionally opens the map for a moment.
func (a *Attacher) flushMap(ctx context.Context, m multipath) error {
	var last error
	err := poll(ctx, a.busyTimeout, func() (bool, error) {
		var out []byte
		out, last = a.run.Run(ctx, run.Cmd{Tool: "multipath", Args: []string{"-f", m.name}})
		if last == nil {
			return true, nil
		}
		// Add the standard output to the error. Since version 0.9.8, the multipath command prints
		// the reply of multipathd there.
		reply := strings.TrimSpace(string(out))
		if reply != "" {
			last = fmt.Errorf("%w: %s", last, reply)
		}
		// Retry if the map is open. The error text is "map in use" if the multipath command detects
		// this, and "resource busy" if the kernel does.
		text := run.Stderr(last) + reply
		return !strings.Contains(text, "in use") && !strings.Contains(text, "resource busy") && !isTimeout(reply), nil
	})
	switch {
	case isContextError(err):
		return err
	case isContextError(last), last == nil:
		return last
	case errors.Is(err, errPollTimeout):
		return fault.New(fault.Precondition, "multipath map %s is still in use: %w", m.name, last)
	}
	return fault.New(fault.Unavailable, "cannot remove multipath map %s: %w", m.name, last)
}

// resizeMap gives a multipath map the size of its disks, which is sectors.
//
// A resize flushes the map, which can fail the queued I/O unless a path is active (multipath_presuspend in
// drivers/md/dm-mpath.c). A session that has returned stays inactive until multipathd's next check. A reload
// makes it look active, but multipathd fails it again unless its last check found it ready (sync_map_state).
func (a *Attacher) resizeMap(ctx context.Context, m multipath, sectors int64) error {
	if a.sectors(m.dm) != sectors {
		states, err := a.askMultipathd(ctx, "show", "paths", "raw", "format", "%m %t %T")
		if err != nil {
			return err
		}
		if !slices.Contains(strings.Split(states, "\n"), m.name+" active ready") {
			return fault.New(fault.Unavailable, "cannot resize multipath map %s before multipathd has reinstated a path", m.name)
		}
	}
	return a.changeMap(ctx, m, "resize", "resize")
}

// changeMap runs a multipathd command on a map. purpose describes the command in errors.
func (a *Attacher) changeMap(ctx context.Context, m multipath, command, purpose string) error {
	if _, err := a.askMultipathd(ctx, command, "map", m.name); err != nil {
		return fmt.Errorf("cannot %s multipath map %s: %w", purpose, m.name, err)
	}
	return nil
}

// askMultipathd returns the answer to a command. It repeats a command that times out, as during a reconfiguration.
func (a *Attacher) askMultipathd(ctx context.Context, command ...string) (answer string, err error) {
	waitErr := poll(ctx, a.busyTimeout, func() (bool, error) {
		var out []byte
		out, err = a.run.Run(ctx, run.Cmd{Tool: "multipathd", Args: command})
		answer = strings.TrimSpace(string(out))
		return !isTimeout(answer), nil
	})
	switch {
	case isContextError(waitErr):
		return "", waitErr
	case isContextError(err):
		return "", err
	case err != nil:
		return answer, fault.New(fault.Unavailable, "multipathd answered %q: %w", answer, err)
	case waitErr != nil, strings.HasPrefix(answer, "fail"): // older versions exit with status 0 even then
		return answer, fault.New(fault.Unavailable, "multipathd answered %q to %s", answer, strings.Join(command, " "))
	}
	return answer, nil
}

// isTimeout recognizes the timeouts of the daemon and of its client (process_req in multipathd/uxclnt.c).
func isTimeout(answer string) bool {
	return strings.HasSuffix(answer, "timeout") || strings.HasSuffix(answer, "receiving packet")
}
