package iscsi

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// probeTimeout is far below the login timeout, for which a login at a dead portal would delay a detach.
const probeTimeout = 1500 * time.Millisecond

var _ attach.PathKeeper = (*Attacher)(nil)

// route is a path that a target should have.
type route struct {
	// login differs from remote if the session is redirected.
	login  portal
	remote string
}

// has ignores the port of a redirected session, because directory.redirectPort can have changed since its login.
func (r route) has(p path) bool {
	return p.portal == r.login || p.portal.host == r.login.host && r.login.String() != r.remote
}

func directRoutes(t attach.Target) ([]route, error) {
	portals, err := checkTarget(t)
	routes := make([]route, len(portals))
	for i, p := range portals {
		routes[i] = route{p, p.String()}
	}
	return routes, err
}

// MissingPaths implements attach.PathKeeper.
func (a *Attacher) MissingPaths(_ context.Context, t attach.Target) ([]string, error) {
	routes, err := directRoutes(t)
	if err != nil {
		return nil, err
	}
	return a.missingPaths(t, routes)
}

// RestorePaths implements attach.PathKeeper. A new path can need several calls.
func (a *Attacher) RestorePaths(ctx context.Context, t attach.Target) error {
	routes, err := directRoutes(t)
	if err != nil {
		return err
	}
	return a.restorePaths(ctx, t, routes)
}

func (a *Attacher) missingPaths(t attach.Target, routes []route) ([]string, error) {
	if !t.Multipath {
		return nil, nil
	}
	paths, err := a.surveyPaths(t, routes)
	return lacking(routes, paths), err
}

func lacking(routes []route, paths []path) (portals []string) {
	for _, r := range routes {
		if !slices.ContainsFunc(paths, func(p path) bool { return r.has(p) && p.works() }) {
			portals = append(portals, r.remote)
		}
	}
	return portals
}

// surveyPaths reads all sessions of the node only if the map lacks a route.
func (a *Attacher) surveyPaths(t attach.Target, routes []route) ([]path, error) {
	if a.hasMapSettings(t) {
		if paths, err := a.pathsOf(t, a.mappedSessions(t)); err != nil || len(lacking(routes, paths)) == 0 {
			return paths, err
		}
	}
	return a.paths(t)
}

func (a *Attacher) restorePaths(ctx context.Context, t attach.Target, routes []route) error {
	unlock, ok := a.targets.TryLock(t.IQN)
	if !ok {
		return nil // another call is changing the paths
	}
	defer unlock()
	paths, err := a.surveyPaths(t, routes)
	if err != nil || len(paths) == 0 || !t.Multipath {
		return err
	}
	m := mapOf(paths)
	if m.dm == "" || !a.hasMapSettings(t) {
		return fault.New(fault.Precondition, "%s is attached without a map for several paths: stop the volume's pods, so that it is staged again", t.IQN)
	}
	for _, p := range paths {
		err = errors.Join(err, p.shortenTimeout(pathTimeout))
		// A new path has WRITE SAME on. The map would inherit that after losing its older paths.
		if p.works() && a.usesWriteSame(p.device.name) && !a.usesWriteSame(m.dm) {
			err = errors.Join(err, a.disableWriteSame(p.device.name))
		}
		// A rescan that loses its link leaves the size at zero (read_capacity_error in drivers/scsi/sd.c).
		if p.works() && a.sectors(p.device.name) == 0 {
			err = errors.Join(err, a.rescan(ctx, p.device))
		}
		if !p.isPending() {
			continue
		}
		if size := a.sectors(p.device.name); size > 0 && size != a.sectors(m.dm) {
			err = errors.Join(err, a.resizePaths(ctx, t)) // multipathd would refuse the path
			break
		}
		err = errors.Join(err, a.joinMap(ctx, t, p))
	}
	for _, r := range routes {
		// iscsid retries a lost session itself.
		if !slices.ContainsFunc(paths, r.has) && a.responds(ctx, r.remote) {
			err = errors.Join(err, a.addSession(ctx, t, r.login, paths[0].portal))
		}
	}
	return err
}

// addSession logs in with the credentials in the record of another portal.
func (a *Attacher) addSession(ctx context.Context, t attach.Target, at, other portal) error {
	file, err := a.recordPath(t.IQN, other)
	if err != nil {
		return err
	}
	record, err := os.ReadFile(file)
	if err != nil {
		return fault.New(fault.Unavailable, "cannot read the node record of %s: %w", t.IQN, err)
	}
	var c *chap.Credentials
	if auth := func(key string) string { return settingOf(record, authPrefix+key) }; auth("authmethod") != "None" {
		c = &chap.Credentials{User: auth("username"), Password: auth("password"), MutualUser: auth("username_in"), MutualPassword: auth("password_in")}
	}
	return a.forPaths().openSession(ctx, t, at, c)
}

func acceptsConnection(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", address)
	return err == nil && conn.Close() == nil
}
