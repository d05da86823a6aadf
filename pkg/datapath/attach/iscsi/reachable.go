package iscsi

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// running is the state of a SCSI disk that accepts commands (drivers/scsi/scsi_sysfs.c). A
// "blocked" disk queues commands while its session is down. An "offline" or
// "transport-offline" disk fails them.
const running = "running"

// Reachable implements attach.Attacher. It checks the state of the session and the state of
// the disk in sysfs.
func (a *Attacher) Reachable(_ context.Context, t attach.Target) error {
	if err := checkName("target", t.IQN); err != nil {
		return err
	}
	sessions, err := a.sessions(t.IQN)
	if err != nil {
		return err
	}
	last := fault.New(fault.Precondition, "there is no session with %s", t.IQN)
	for _, s := range sessions {
		if s.state != loggedIn {
			last = fault.New(fault.Unavailable, "the session with %s is lost (%s)", t.IQN, s.state)
			continue
		}
		d, ok, err := s.disk(t.LUN)
		if err != nil {
			return err
		}
		if !ok {
			last = fault.New(fault.Unavailable, "the session with %s has no disk at LUN %d", t.IQN, t.LUN)
			continue
		}
		state, err := attribute(d.scsi, "state")
		if err != nil {
			last = fault.New(fault.Unavailable, "disk %s of %s vanished: %w", d.name, t.IQN, err)
			continue
		}
		if state != running {
			last = fault.New(fault.Unavailable, "disk %s of %s does not accept commands (%s)", d.name, t.IQN, state)
			continue
		}
		if !t.Multipath || !a.hasMapSettings(t) {
			return nil
		}
		if _, isMapped, err := a.multipathOf(d.name); err != nil || isMapped {
			return err
		}
		last = fault.New(fault.Unavailable, "disk %s of %s is not part of its multipath map", d.name, t.IQN)
	}
	return last
}
