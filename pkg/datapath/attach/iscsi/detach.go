package iscsi

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// sessionTimeout bounds the wait for a session to vanish after its logout.
const sessionTimeout = 20 * time.Second

// Detach implements attach.Attacher. It needs only the target's IQN. It looks up the
// sessions in the kernel, so it works even if the open-iscsi records are lost.
//
// Detach returns fault.Precondition if a disk of the target is in use. Without this check,
// open-iscsi and the kernel would remove a disk that is still mounted.
func (a *Attacher) Detach(ctx context.Context, t attach.Target) error {
	if err := checkName("target", t.IQN); err != nil {
		return err
	}
	unlock, err := a.targets.Lock(ctx, t.IQN)
	if err != nil {
		return err
	}
	defer unlock()
	sessions, err := a.sessions(t.IQN)
	if err != nil {
		return err
	}
	if err := a.removeLogicalVolumes(ctx, t, sessions); err != nil {
		return err
	}
	if err := a.checkUnmounted(ctx, sessions); err != nil {
		return err
	}
	if err := a.checkMapUnmounted(ctx, t); err != nil {
		return err
	}
	if _, err := a.closeSessions(ctx, t, sessions); err != nil {
		return err
	}
	if len(sessions) == 0 {
		if err := a.removeEmptyMap(ctx, t); err != nil {
			return err
		}
	}
	if err := a.deleteRecords(ctx, t.IQN); err != nil {
		return err
	}
	left, err := a.sessions(t.IQN)
	if err == nil && len(left) > 0 {
		err = fault.New(fault.Unavailable, "a new session with %s appeared after the logout", t.IQN)
	}
	return err
}

// closeSessions returns the sessions that it has closed, even after an error. Their disks must be unused.
func (a *Attacher) closeSessions(ctx context.Context, t attach.Target, sessions []session) ([]session, error) {
	if a.hasMapSettings(t) {
		if err := a.closePaths(ctx, t); err != nil {
			return nil, err
		}
		return sessions, nil
	}
	for i, s := range sessions {
		if err := a.closeSession(ctx, s); err != nil {
			return sessions[:i], err
		}
	}
	return sessions, nil
}

// closeSession flushes the session's disks and logs out. The disks must be unused.
func (a *Attacher) closeSession(ctx context.Context, s session) error {
	if err := a.removeMaps(ctx, s); err != nil {
		return err
	}
	// Flushing would hang if the session is disconnected.
	if s.state == loggedIn {
		if err := a.flush(ctx, s); err != nil {
			return err
		}
	}
	return a.logout(ctx, s)
}

// removeMaps flushes and removes the multipath maps that contain the session's disks.
func (a *Attacher) removeMaps(ctx context.Context, s session) error {
	return a.forEachMap(s, func(m multipath) error { return a.flushMap(ctx, m) })
}

// forEachMap calls fn for the multipath map of each disk of a session, and stops at the first error.
func (a *Attacher) forEachMap(s session, fn func(multipath) error) error {
	disks, err := s.disks()
	if err != nil {
		return err
	}
	for _, d := range disks {
		m, ok, err := a.multipathOf(d.name)
		if err == nil && ok {
			err = fn(m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// flush writes dirty pages from the page cache to the session's disks. It does not need to
// flush the write cache inside each disk, because the kernel does that during the logout.
func (a *Attacher) flush(ctx context.Context, s session) error {
	disks, err := s.disks()
	if err != nil {
		return err
	}
	for _, d := range disks {
		err := a.kernel.Flush(ctx, filepath.Join(a.dev, d.name))
		if isContextError(err) {
			return err
		}
		if err != nil {
			return fault.New(fault.Unavailable, "cannot flush disk %s: %w", d.name, err)
		}
	}
	return nil
}

// logout ends a session and waits until the kernel has removed the session. It passes the
// session number to iscsiadm, so it works even if the open-iscsi record is missing.
func (a *Attacher) logout(ctx context.Context, s session) error {
	err := a.iscsiadm(ctx, nil, "-m", "session", "-r", strconv.Itoa(s.id), "-u")
	switch run.ExitCode(err) {
	case 0, exitSessionNotFound, exitNoObjects, exitSysfsLookup, exitDatabase, exitInternal:
		// These codes mean success, or can mean that the session was already gone or that another logout is running.
		// The poll below checks in sysfs whether the session still exists.
	case exitNotConnected:
		// After its restart, iscsid refuses a logout until the session has logged in again, which the host may never allow.
		if err := a.unbind(s); err != nil {
			return fault.New(fault.Unavailable, "cannot end session %d: %w", s.id, err)
		}
	default:
		return classifyError(err, fmt.Sprintf("log out of session %d", s.id))
	}
	waitErr := poll(ctx, sessionTimeout, func() (bool, error) {
		_, err := attribute(s.dir, "targetname")
		return err != nil, nil
	})
	if errors.Is(waitErr, errPollTimeout) {
		return errors.Join(fault.New(fault.Unavailable, "session %d did not disappear within %s after the logout", s.id, sessionTimeout), err)
	}
	return waitErr
}
