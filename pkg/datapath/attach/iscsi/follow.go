package iscsi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi/redirect"
)

// maintainInterval is the pause between two checks of the redirected sessions.
const maintainInterval = 5 * time.Second

// Follower is an Attacher whose sessions follow their pool to another host. If Target.Pool is
// set, the session logs in through a redirect.Server. This file calls it a redirected session.
type Follower struct {
	*Attacher
	// patient is a copy of Attacher whose sessions wait longer for their target.
	patient   *Attacher
	redirects *redirect.Server
}

var _ attach.Prober = (*Follower)(nil)

// NewFollower returns a Follower. When a redirected session loses its connection, the kernel
// queues its I/O for the duration outage, or for a's replacement timeout if that is longer.
func NewFollower(a *Attacher, redirects *redirect.Server, outage time.Duration) *Follower {
	patient := *a
	patient.endless = true
	patient.cfg.ReplacementTimeout = max(outage, a.cfg.ReplacementTimeout)
	return &Follower{Attacher: a, patient: &patient, redirects: redirects}
}

// Attach implements attach.Attacher.
func (f *Follower) Attach(ctx context.Context, t attach.Target, c *chap.Credentials) (attach.Device, error) {
	if t.Multipath {
		// The attach reconfigures multipathd, which lowers the timeouts of other volumes. Run retries and logs an error.
		defer func() { _ = f.maintain(anyTarget) }()
	}
	if t.Pool == "" {
		return f.Attacher.Attach(ctx, t, c)
	}
	if t.Multipath {
		return f.attachPaths(ctx, t, c)
	}
	local, err := f.redirects.Open(t.Pool)
	if err != nil {
		return attach.Device{}, err
	}
	remote := strings.Join(t.Portals, ", ")
	t.Portals = []string{local.String()}
	d, err := f.patient.Attach(ctx, t, c)
	if err != nil {
		return d, fmt.Errorf("%w (%s redirects to %s)", err, local, remote)
	}
	return d, f.maintain(func(target string) bool { return target == t.IQN })
}

func (f *Follower) attachPaths(ctx context.Context, t attach.Target, c *chap.Credentials) (attach.Device, error) {
	routes, err := f.routes(t)
	if err != nil {
		return attach.Device{}, err
	}
	if len(routes) == 0 {
		return attach.Device{}, fault.New(fault.Unavailable, "no host serves pool %s", t.Pool)
	}
	remote := strings.Join(t.Portals, ", ")
	t.Portals = nil
	for _, r := range routes {
		t.Portals = append(t.Portals, r.login.String())
	}
	d, err := f.patient.Attach(ctx, t, c)
	if err != nil {
		return d, fmt.Errorf("%w (the loopback addresses redirect to %s)", err, remote)
	}
	return d, nil
}

// routes returns a route for each portal of the pool's current host.
func (f *Follower) routes(t attach.Target) ([]route, error) {
	if t.Pool == "" || !t.Multipath {
		return directRoutes(t)
	}
	paths, err := f.redirects.OpenPaths(t.Pool)
	routes := make([]route, len(paths))
	for i, p := range paths {
		routes[i] = route{portal{p.Local.Addr().String(), int(p.Local.Port())}, p.Remote.String()}
	}
	return routes, err
}

// MissingPaths implements attach.PathKeeper.
func (f *Follower) MissingPaths(_ context.Context, t attach.Target) ([]string, error) {
	routes, err := f.routes(t)
	if err != nil {
		return nil, err
	}
	return f.missingPaths(t, routes)
}

// RestorePaths implements attach.PathKeeper.
func (f *Follower) RestorePaths(ctx context.Context, t attach.Target) error {
	routes, err := f.routes(t)
	if err != nil {
		return err
	}
	return f.restorePaths(ctx, t, routes)
}

// Follow implements attach.Follower. Sessions use the new portals at their next login. Follow
// does not need to interrupt a session: the old host either closes its sessions or is dead.
func (f *Follower) Follow(pool string, portals []netip.AddrPort) error {
	f.redirects.Follow(pool, portals)
	return f.maintain(anyTarget)
}

// SetUnconfirmed implements attach.Prober.
func (f *Follower) SetUnconfirmed(pool string, unconfirmed bool) {
	f.redirects.SetUnconfirmed(pool, unconfirmed)
}

// Run calls maintain periodically until ctx ends. It then closes the redirect.Server.
func (f *Follower) Run(ctx context.Context, log logrus.FieldLogger) error {
	var logOnce op.LogOnce
	for retry.Sleep(ctx, maintainInterval) {
		if err := f.maintain(anyTarget); logOnce.IsNewError("maintain", err) {
			log.WithError(err).Error("iSCSI sessions cannot follow their pool")
		}
	}
	return f.redirects.Close()
}

func anyTarget(string) bool { return true }

// maintain ensures that each redirected session has a listener for its next login, and the
// extended replacement timeout. A session is redirected if its persistent portal (the address
// of its first login) belongs to the redirect.Server.
func (f *Follower) maintain(wanted func(target string) bool) error {
	sessions, err := f.sessionsWith(wanted)
	for _, s := range sessions {
		portal, parseErr := netip.ParseAddrPort(s.connection("persistent_address") + ":" + s.connection("persistent_port"))
		if parseErr != nil {
			continue // The session has ended, or its portal is not an IPv4 address.
		}
		ours, failure := f.redirects.Resume(portal)
		if ours && !redirect.IsPath(portal.Addr()) {
			failure = errors.Join(failure, s.extendTimeout(f.patient.cfg.ReplacementTimeout))
		}
		if err == nil {
			err = failure
		}
	}
	return err
}

// extendTimeout raises the time for which the kernel queues the I/O of a lost session.
//
// multipathd lowers this timeout to 5 seconds whenever it loads a map (sysfs_set_session_tmo).
// A lost path stays blocked until the timeout expires. multipathd treats a blocked path as
// pending, so a long timeout also keeps the countdown of no_path_retry from starting.
func (s session) extendTimeout(timeout time.Duration) error {
	return s.setTimeout(timeout, func(has, want int) bool { return has < want })
}

// shortenTimeout undoes the same change of multipathd for one of several paths.
func (s session) shortenTimeout(timeout time.Duration) error {
	return s.setTimeout(timeout, func(has, want int) bool { return has > want })
}

func (s session) setTimeout(timeout time.Duration, isWrong func(has, want int) bool) error {
	const name = "recovery_tmo"
	want := int(timeout.Seconds())
	text, err := attribute(s.dir, name)
	// A value that is not a number is "off", which means no limit.
	if seconds, parseErr := strconv.Atoi(text); parseErr == nil && isWrong(seconds, want) {
		err = os.WriteFile(filepath.Join(s.dir, name), []byte(strconv.Itoa(want)), 0)
	}
	// The kernel refuses the change while the session is lost. A later call tries again.
	if state, _ := attribute(s.dir, "state"); err == nil || state != loggedIn || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fault.New(fault.Unavailable, "cannot set the timeout of the session with %s: %w", s.target, err)
}
