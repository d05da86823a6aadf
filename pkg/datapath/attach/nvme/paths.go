package nvme

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// portals returns the current portals of a target. The list is empty while no host serves its pool.
func (a *Attacher) portals(t attach.Target) ([]netip.AddrPort, error) {
	if followed, ok := a.pools.Load(t.Pool); ok {
		return followed.([]netip.AddrPort), nil
	}
	return parsePortals(t.Portals)
}

// MissingPaths implements attach.PathKeeper.
func (a *Attacher) MissingPaths(_ context.Context, t attach.Target) (missing []string, err error) {
	if !t.Multipath {
		return nil, nil
	}
	all, err := a.controllers(t.NQN)
	if len(all) == 0 {
		return nil, err
	}
	portals, err := a.portals(t)
	for _, portal := range portals {
		if !all.at(portal).work() {
			missing = append(missing, portal.String())
		}
	}
	return missing, err
}

// RestorePaths implements attach.PathKeeper. It also replaces a lost spare, and follows a moved pool.
func (a *Attacher) RestorePaths(ctx context.Context, t attach.Target) error {
	_, err := a.restore(ctx, t, true)
	return err
}

// restore reports whether the target still lacks a working path although it has portals. Unless
// isThorough is set, it stops at the first working path.
func (a *Attacher) restore(ctx context.Context, t attach.Target, isThorough bool) (isWaiting bool, err error) {
	if _, isLocated := a.pools.Load(t.Pool); t.Pool != "" && !isLocated {
		return false, nil // The recorded portals can belong to a former host.
	}
	waiting := make(chan struct{}, 1)
	err = a.change(ctx, t.NQN, func() error {
		all, err := a.controllers(t.NQN)
		if all.disk() == "" {
			return err // A new disk would not revive the guard.
		}
		r, err := a.newRepair(t, all, all.keys)
		if err != nil {
			return err
		}
		if err = r.run(ctx, isThorough); len(r.portals) > 0 && !r.paths.work() {
			waiting <- struct{}{}
		}
		return errors.Join(err, r.refusals)
	})
	return len(waiting) > 0, err
}

// repair brings the controllers of a subsystem to the wanted state. The caller holds the subsystem's lock.
type repair struct {
	a       *Attacher
	target  attach.Target
	portals []netip.AddrPort
	keys    func() (keys, error)
	// paths and spares are at wanted portals. obsolete holds the controllers to delete.
	paths, spares, obsolete controllers
	// refusals and silences hold the errors of portals that have and have not responded.
	refusals, silences error
}

func (a *Attacher) newRepair(t attach.Target, all controllers, keys func() (keys, error)) (r *repair, err error) {
	r = &repair{a: a, target: t, keys: keys}
	if r.portals, err = a.portals(t); err != nil {
		return nil, err
	}
	isRecovered := t.Pool == "" && len(t.Portals) == 0 // see TargetOfDevice
	r.target.Multipath = t.Multipath || isRecovered
	for _, c := range all {
		if isRecovered && !slices.Contains(r.portals, c.portal) {
			r.portals = append(r.portals, c.portal)
		}
		switch {
		case c.isEnding():
		case !slices.Contains(r.portals, c.portal):
			r.obsolete = append(r.obsolete, c)
		case c.isSpare:
			r.spares = append(r.spares, c)
		default:
			r.paths = append(r.paths, c)
		}
	}
	return r, nil
}

// run deletes a controller only after a path and a spare work, because the disk ends with its last controller.
func (r *repair) run(ctx context.Context, isThorough bool) error {
	// The kernel must not return to a former portal, where an outdated copy of the pool can appear.
	for _, c := range r.obsolete.where(func(c controller) bool { return !c.isSpare }) {
		if err := r.a.driver.set(c, "reconnect_delay", strconv.Itoa(spareDelaySeconds)); err != nil {
			return err
		}
	}
	r.addPaths(ctx, isThorough && r.target.Multipath)
	if !isThorough || !r.paths.work() || !r.addSpare(ctx) {
		return nil
	}
	r.keepOne(&r.spares)
	if !r.target.Multipath {
		r.keepOne(&r.paths)
	}
	return r.a.delete(r.obsolete)
}

func (r *repair) addPaths(ctx context.Context, wantsAll bool) {
	for _, portal := range r.portals {
		if len(r.paths.at(portal)) > 0 || !wantsAll && r.paths.work() {
			continue
		}
		if c, ok := r.connect(ctx, portal, false); ok {
			// The kernel prefers the oldest controller, which should not be the spare with its single queue.
			r.paths, r.obsolete, r.spares = append(r.paths, c), append(r.obsolete, r.spares...), nil
		}
	}
}

// addSpare reports whether a spare works. A lost spare holds I/O only until its own outage expires.
func (r *repair) addSpare(ctx context.Context) bool {
	for _, path := range r.paths.where(controller.works) {
		if r.spares.work() {
			break
		}
		if c, ok := r.connect(ctx, path.portal, true); ok {
			r.spares = append(r.spares, c)
		}
	}
	return r.spares.work()
}

// keepOne marks all controllers but the first working one as obsolete.
func (r *repair) keepOne(list *controllers) {
	i := slices.IndexFunc(*list, controller.works)
	r.obsolete, *list = slices.Concat(r.obsolete, (*list)[:i], (*list)[i+1:]), (*list)[i:i+1]
}

func (r *repair) connect(ctx context.Context, portal netip.AddrPort, isSpare bool) (c controller, ok bool) {
	k, err := r.keys()
	if err == nil {
		c, err = r.a.connect(ctx, request{r.target, k, portal, isSpare})
	}
	if errors.Is(err, errSilent) {
		r.silences = errors.Join(r.silences, err)
	} else {
		r.refusals = errors.Join(r.refusals, err)
	}
	return c, err == nil
}
