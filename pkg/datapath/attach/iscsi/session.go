package iscsi

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// loggedIn is the only session state in which I/O is possible. The other states are FAILED
// and FREE (kernel, drivers/scsi/scsi_transport_iscsi.c).
const loggedIn = "LOGGED_IN"

// session is one of the kernel's sessions, as sysfs shows it.
type session struct {
	id        int
	sys       string
	dir       string
	target    string
	state     string
	initiator string
}

// disk is a SCSI disk of a session.
type disk struct {
	name string // sdX
	lun  int
	// scsi is the sysfs directory of the disk's SCSI device. It contains the files "state" and
	// "vpd_pg80".
	scsi string
}

// sessions returns the target's sessions, oldest first. It matches only the IQN, because
// portals can change and records can be lost.
func (a *Attacher) sessions(iqn string) ([]session, error) {
	return a.sessionsWith(func(target string) bool { return target == iqn })
}

// sessionsWith returns the sessions whose target matches the filter, oldest first.
func (a *Attacher) sessionsWith(wanted func(target string) bool) ([]session, error) {
	class := filepath.Join(a.sys, "class/iscsi_session")
	entries, err := os.ReadDir(class)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // the module is not loaded
	}
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot list the iSCSI sessions: %w", err)
	}
	var found []session
	for _, e := range entries {
		if s, ok := a.readSession(e.Name(), wanted); ok {
			found = append(found, s)
		}
	}
	slices.SortFunc(found, func(x, y session) int { return x.id - y.id })
	return found, nil
}

// readSession returns false if the session has ended or belongs to another target.
func (a *Attacher) readSession(name string, wanted func(target string) bool) (session, bool) {
	id, err := strconv.Atoi(strings.TrimPrefix(name, "session"))
	if err != nil {
		return session{}, false
	}
	s := session{id: id, sys: a.sys, dir: filepath.Join(a.sys, "class/iscsi_session", name)}
	if s.target, err = attribute(s.dir, "targetname"); err != nil || !wanted(s.target) {
		return session{}, false
	}
	s.state, _ = attribute(s.dir, "state")
	s.initiator, _ = attribute(s.dir, "initiatorname")
	return s, true
}

// disks returns the session's disks. It skips a disk that has no device number in /sys/block
// yet, because the kernel is still initialising that disk.
func (s session) disks() ([]disk, error) {
	dirs, err := filepath.Glob(filepath.Join(s.dir, "device/target*/*:*:*:*"))
	if err != nil {
		return nil, fmt.Errorf("cannot list the disks of session %d: %w", s.id, err)
	}
	var found []disk
	for _, dir := range dirs {
		lun, err := lunOf(filepath.Base(dir))
		if err != nil {
			continue
		}
		blocks, err := os.ReadDir(filepath.Join(dir, "block"))
		if err != nil {
			continue
		}
		for _, b := range blocks {
			if _, err := attribute(filepath.Join(s.sys, "block", b.Name()), "dev"); err != nil {
				continue
			}
			found = append(found, disk{name: b.Name(), lun: lun, scsi: dir})
		}
	}
	return found, nil
}

// connection returns an attribute of the session's connection, or "" if the session has ended.
func (s session) connection(name string) string {
	value, _ := attribute(filepath.Join(s.sys, "class/iscsi_connection", fmt.Sprintf("connection%d:0", s.id)), name)
	return value
}

// hasLUN reports whether the kernel has found the LUN, even if its disk is not ready.
func (s session) hasLUN(lun int) bool {
	dirs, err := filepath.Glob(filepath.Join(s.dir, "device/target*/*:*:*:"+strconv.Itoa(lun)))
	return err == nil && len(dirs) > 0
}

// disk returns the session's disk at the given LUN.
func (s session) disk(lun int) (disk, bool, error) {
	disks, err := s.disks()
	for _, d := range disks {
		if d.lun == lun {
			return d, true, err
		}
	}
	return disk{}, false, err
}

// lunOf reads the last number of HOST:CHANNEL:TARGET:LUN.
func lunOf(hctl string) (int, error) {
	parts := strings.Split(hctl, ":")
	if len(parts) != 4 {
		return 0, fmt.Errorf("%q is not a SCSI address", hctl)
	}
	return strconv.Atoi(parts[3])
}

// attribute reads a single-line sysfs file.
func attribute(dir, name string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(b)), err
}
