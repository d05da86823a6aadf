package iscsi

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// path is a session with its disk and that disk's map. Both are zero while they are missing.
type path struct {
	session
	// portal is the address of the first login, before any redirect.
	portal portal
	device disk
	inMap  multipath
}

// isPending reports whether the path is logged in, but not yet part of the map.
func (p path) isPending() bool { return p.state == loggedIn && p.inMap.dm == "" }

func (p path) works() bool {
	if p.state != loggedIn || p.inMap.dm == "" {
		return false
	}
	state, _ := attribute(p.device.scsi, "state")
	return state == running
}

// mapOf returns the zero value if no path is part of a map.
func mapOf(paths []path) multipath {
	for _, p := range paths {
		if p.inMap.dm != "" {
			return p.inMap
		}
	}
	return multipath{}
}

func (a *Attacher) paths(t attach.Target) ([]path, error) {
	sessions, err := a.sessions(t.IQN)
	if err != nil {
		return nil, err
	}
	return a.pathsOf(t, sessions)
}

func (a *Attacher) pathsOf(t attach.Target, sessions []session) ([]path, error) {
	var paths []path
	for _, s := range sessions {
		d, hasDisk, err := s.disk(t.LUN)
		p := path{session: s, device: d}
		if hasDisk {
			p.inMap, _, err = a.multipathOf(d.name)
		}
		if err != nil {
			return nil, err
		}
		p.portal, _ = parsePortal(net.JoinHostPort(s.connection("persistent_address"), s.connection("persistent_port"))) // zero once the session has ended
		paths = append(paths, p)
	}
	return paths, nil
}

var sessionInLink = regexp.MustCompile(`/(session\d+)/target`)

// mappedSessions returns the sessions in the target's map, without reading those of other targets. It is only
// a shortcut, so it omits whatever it cannot read.
func (a *Attacher) mappedSessions(t attach.Target) (sessions []session) {
	dm, _ := os.Readlink(filepath.Join(a.dev, "disk/by-id/dm-uuid-mpath-"+wwidOf(t)))
	disks, _ := a.listDir(filepath.Join(a.sys, "block", filepath.Base(dm), "slaves"))
	for _, name := range disks {
		link, _ := os.Readlink(filepath.Join(a.sys, "block", name))
		if found := sessionInLink.FindStringSubmatch(link); found != nil {
			if s, ok := a.readSession(found[1], func(target string) bool { return target == t.IQN }); ok {
				sessions = append(sessions, s)
			}
		}
	}
	return sessions
}

// sectors returns the size of a block device, or zero if the device is missing.
func (a *Attacher) sectors(name string) int64 {
	text, _ := attribute(filepath.Join(a.sys, "block", name), "size")
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
