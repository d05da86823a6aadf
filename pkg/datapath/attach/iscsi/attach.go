package iscsi

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// loginRetries is the number of times that iscsid retries an initial login. It is zero so
// that a login to a closed port or a missing target fails within a second. With retries, the
// failure would take the whole login timeout. The orchestrator repeats a failed call anyway.
const loginRetries = 0

// loginTries is the number of attempts for a login that fails without a clear cause. Another
// attempt helps in two cases.
//
// First, a target closes the connection when it rejects a login, and iscsid sometimes sees
// the closed connection before it has read the reason. Such an attempt takes at most a
// second.
//
// Second, when the server removes a target, it interrupts logins to other targets at that
// portal. Those logins fail after LoginTimeout.
const loginTries = 3

// rollbackTimeout is the time limit for rolling back a failed attach. If the rollback has to
// wait for an interrupted login, the waiting time is added to this limit.
const rollbackTimeout = 20 * time.Second

// errLoginInterrupted means that the context ended during a login.
var errLoginInterrupted = errors.New("interrupted")

// Attach implements attach.Attacher. It tries the portals in order and opens a single
// session, at the first portal that accepts the login.
//
// With Target.Multipath, it opens a session at each portal and returns their multipath map. A working
// attachment keeps its kind.
func (a *Attacher) Attach(ctx context.Context, t attach.Target, c *chap.Credentials) (attach.Device, error) {
	portals, err := checkTarget(t)
	if err != nil {
		return attach.Device{}, err
	}
	unlock, err := a.targets.Lock(ctx, t.IQN)
	if err != nil {
		return attach.Device{}, err
	}
	defer unlock()
	sessions, err := a.sessions(t.IQN)
	if err != nil {
		return attach.Device{}, err
	}
	if i := slices.IndexFunc(sessions, func(s session) bool { return isUsable(s, t) }); i >= 0 {
		if a.hasMapSettings(t) {
			return a.reusePaths(ctx, t)
		}
		return a.waitDevice(ctx, t, sessions[i], true)
	}
	if err := a.closeStaleSessions(ctx, t, sessions); err != nil {
		return attach.Device{}, err
	}
	connect := a.connect
	if t.Multipath {
		connect = a.connectPaths
	}
	d, err := connect(ctx, t, portals, c)
	if err == nil {
		err = a.zeroByWrites(ctx, filepath.Base(d.Path))
	} else if strings.Contains(err.Error(), "Could not insert module") { // from transport_load_kmod in open-iscsi's usr/transport.c
		err = errors.Join(a.checkModule(ctx), err)
	}
	if err != nil {
		return attach.Device{}, errors.Join(err, a.rollBack(ctx, t, errors.Is(err, errLoginInterrupted)))
	}
	return d, nil
}

// isUsable reports whether a session is logged in and belongs to the target's publication.
func isUsable(s session, t attach.Target) bool {
	return s.state == loggedIn && (s.initiator == "" || s.initiator == t.Initiator)
}

// closeStaleSessions logs out of unusable sessions, because they could wait indefinitely for
// a portal that no longer exists. If any of their disks is in use, closeStaleSessions
// returns an error and closes nothing, so that the sessions can still recover.
func (a *Attacher) closeStaleSessions(ctx context.Context, t attach.Target, sessions []session) error {
	if err := a.checkUnmounted(ctx, sessions); err != nil {
		return fault.New(fault.Unavailable, "cannot replace the lost session: %w: wait for the target to respond", err)
	}
	if err := a.checkMapUnmounted(ctx, t); err != nil {
		return fault.New(fault.Unavailable, "cannot replace the lost session: %w", err)
	}
	// This also removes a map without sessions, which would send the writes of its old users through new paths.
	if a.hasMapSettings(t) {
		return a.closePaths(ctx, t)
	}
	for _, s := range sessions {
		if err := a.removeMaps(ctx, s); err != nil {
			return err
		}
		if err := a.logout(ctx, s); err != nil {
			return err
		}
	}
	return a.removeMapOf(ctx, t) // multipathd can also claim a disk with one path
}

// connect logs in and finds the disk.
func (a *Attacher) connect(ctx context.Context, t attach.Target, portals []portal, c *chap.Credentials) (attach.Device, error) {
	if err := a.login(ctx, t, portals, c); err != nil {
		return attach.Device{}, err
	}
	sessions, err := a.sessions(t.IQN)
	if err != nil {
		return attach.Device{}, err
	}
	if len(sessions) == 0 {
		return attach.Device{}, fault.New(fault.Unavailable, "the login to %s returned success, but there is no session", t.IQN)
	}
	return a.waitDevice(ctx, t, sessions[0], false)
}

// login tries the portals in order.
func (a *Attacher) login(ctx context.Context, t attach.Target, portals []portal, c *chap.Credentials) error {
	if err := a.prepareLogin(ctx, t); err != nil {
		return err
	}
	var failures []error
	for _, p := range portals {
		err := a.openSession(ctx, t, p, c)
		if err == nil {
			return nil
		}
		failures = append(failures, err)
		if ctx.Err() != nil {
			break
		}
		if err := a.deleteRecords(ctx, t.IQN); err != nil {
			failures = append(failures, err)
			break
		}
	}
	return combineLoginErrors(failures)
}

func (a *Attacher) prepareLogin(ctx context.Context, t attach.Target) error {
	if err := a.ensureInterface(ctx, a.cfg.Names.interfaceInitiator(t), 1); err != nil {
		return err
	}
	// Delete the records of an earlier attach, because their portal addresses can be outdated.
	return a.deleteRecords(ctx, t.IQN)
}

// openSession creates the record of one portal, and logs in there.
func (a *Attacher) openSession(ctx context.Context, t attach.Target, p portal, c *chap.Credentials) error {
	iface := interfaceName(a.cfg.Names.interfaceInitiator(t))
	err := a.createRecord(ctx, t, p, iface, c)
	if strings.Contains(run.Stderr(err), "Could not read iface") {
		// An upgrade of open-iscsi has changed the database directory, and the interface record
		// exists only in the old directory. Create the record again and retry.
		if err = a.ensureInterface(ctx, a.cfg.Names.interfaceInitiator(t), len(a.databases)); err == nil {
			err = a.createRecord(ctx, t, p, iface, c)
		}
	}
	if err == nil {
		err = a.loginAt(ctx, t.IQN, p, iface, c)
	}
	return err
}

// combineLoginErrors merges the errors from several portals into one. The result has the
// fault kind of the most informative error. A context error ranks highest, and a rejected
// login ranks second.
func combineLoginErrors(failures []error) error {
	if len(failures) == 1 {
		return failures[0]
	}
	rank := func(err error) int {
		switch {
		case isContextError(err):
			return 0
		case errors.Is(err, fault.Precondition):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(failures, func(x, y error) int { return rank(x) - rank(y) })
	texts := make([]string, len(failures))
	for i, f := range failures {
		texts[i] = f.Error()
	}
	if kind := fault.Kind(failures[0]); kind != nil {
		return fault.New(kind, "%s", strings.Join(texts, "; "))
	}
	return fmt.Errorf("%w; %s", failures[0], strings.Join(texts[1:], "; "))
}

func (a *Attacher) loginAt(ctx context.Context, iqn string, p portal, iface string, c *chap.Credentials) error {
	var secrets []string
	if c != nil {
		secrets = []string{c.Password, c.MutualPassword}
	}
	var err error
	for range loginTries {
		err = a.iscsiadm(ctx, secrets, "-m", "node", "-T", iqn, "-p", p.String(), "-I", iface, "--login")
		code := run.ExitCode(err)
		// iscsiadm reads the records of all targets. If a concurrent call deletes one of these
		// records, iscsiadm exits with exitDatabase even if the login succeeded (see login_portals
		// in open-iscsi). So check whether a session is logged in.
		if code == exitDatabase {
			sessions, err := a.sessions(iqn)
			if err != nil || slices.ContainsFunc(sessions, func(s session) bool { return s.state == loggedIn }) {
				return err
			}
		}
		if code != exitDatabase && code != exitLogin && code != exitPDUTimeout {
			break
		}
	}
	if err == nil || run.ExitCode(err) == exitSessionExists {
		return nil
	}
	what := fmt.Sprintf("log in to %s at %s", iqn, p)
	if isContextError(err) {
		return fmt.Errorf("%s: %w: %w", what, errLoginInterrupted, err)
	}
	if code := run.ExitCode(err); code == exitConnection || code == exitTimeout {
		return a.explainNoConnection(classifyError(err, what), p.port)
	}
	return classifyError(err, what)
}

// rollBack removes the sessions and records of a failed attach. It has its own timeout,
// because ctx may have expired.
//
// The caller sets pending if iscsiadm was killed during a login. iscsid continues such a
// login in the background, so a session can still appear. rollBack waits up to the login
// timeout for that session and closes it.
func (a *Attacher) rollBack(ctx context.Context, t attach.Target, pending bool) error {
	iqn, loginWait := t.IQN, time.Duration(0)
	if pending {
		loginWait = (loginRetries + 1) * a.cfg.LoginTimeout
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loginWait+rollbackTimeout)
	defer cancel()

	var last error
	err := poll(ctx, loginWait, func() (bool, error) {
		var sessions []session
		if sessions, last = a.sessions(iqn); last != nil {
			return !pending, nil //nolint:nilerr // last is returned after the poll
		}
		for _, s := range sessions {
			// iscsid rejects the logout while the initial login is in progress. In that case, the next
			// poll tries again.
			last = errors.Join(last, a.removeMaps(ctx, s), a.logout(ctx, s))
		}
		return !pending || (len(sessions) > 0 && last == nil), nil
	})
	if errors.Is(err, errPollTimeout) {
		err = nil
	}
	if a.hasMapSettings(t) {
		last = a.closePaths(ctx, t)
	}
	// Delete the records after the logout, because iscsiadm refuses to delete a record while its
	// session exists.
	if err = errors.Join(last, err, a.deleteRecords(ctx, iqn)); err != nil {
		return fmt.Errorf("cannot roll back the attach of %s: %w", iqn, err)
	}
	return nil
}
