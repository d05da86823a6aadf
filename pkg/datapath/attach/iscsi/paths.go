package iscsi

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// A path fails after the sum of these times without a response. Its map then uses another path, or queues the I/O.
const (
	pingInterval = 2 * time.Second
	pingTimeout  = 4 * time.Second
	pathTimeout  = 2 * time.Second
)

// forPaths returns a copy of the Attacher that logs in with the settings of a path.
func (a *Attacher) forPaths() *Attacher {
	path := *a
	path.isPath, path.endless, path.cfg.ReplacementTimeout = true, true, pathTimeout
	return &path
}

// connectPaths logs in at each portal, and returns the map. One working portal is enough.
func (a *Attacher) connectPaths(ctx context.Context, t attach.Target, portals []portal, c *chap.Credentials) (attach.Device, error) {
	if !volume.ValidUUID(t.Serial) {
		return attach.Device{}, fault.New(fault.Invalid, "the serial of target %s is not a UUID", t.IQN)
	}
	retries, err := a.writeMapSettings(ctx, t)
	if err != nil {
		return attach.Device{}, err
	}
	if err := a.prepareLogin(ctx, t); err != nil {
		return attach.Device{}, err
	}
	var failures []error
	for _, p := range portals {
		if err := a.forPaths().openSession(ctx, t, p, c); isContextError(err) {
			return attach.Device{}, err
		} else if err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) == len(portals) {
		return attach.Device{}, combineLoginErrors(failures)
	}
	return a.buildMap(ctx, t, retries)
}

// reusePaths completes an earlier attach, and undoes the beginning of a detach.
func (a *Attacher) reusePaths(ctx context.Context, t attach.Target) (attach.Device, error) {
	retries, err := a.writeMapSettings(ctx, t)
	if err != nil {
		return attach.Device{}, err
	}
	d, err := a.buildMap(ctx, t, retries)
	if err != nil {
		return attach.Device{}, err
	}
	if _, err := a.askMultipathd(ctx, "restorequeueing", "map", filepath.Base(d.Path)); err != nil {
		return attach.Device{}, err
	}
	return d, a.resizePaths(ctx, t)
}

// buildMap loads the settings before it scans for the disks, so that no map has multipathd's defaults. It must
// follow the login. Loading restarts the outage of every map, so failing attaches would extend it forever.
func (a *Attacher) buildMap(ctx context.Context, t attach.Target, retries int) (attach.Device, error) {
	if err := a.loadMapSettings(ctx, t, retries); err != nil {
		return attach.Device{}, err
	}
	var m multipath
	var refusal error
	timeout := 2 * a.deviceTimeout // for the disks, and for the map
	err := poll(ctx, timeout, func() (bool, error) {
		paths, err := a.paths(t)
		if err != nil {
			return false, err
		}
		m = mapOf(paths)
		pending := slices.DeleteFunc(paths, func(p path) bool { return !p.isPending() })
		for _, p := range pending {
			if refusal = a.joinMap(ctx, t, p); refusal != nil && !errors.Is(refusal, fault.Unavailable) {
				return false, refusal
			}
		}
		// sysfs lists the disks of a new map before the map accepts I/O.
		suspended, _ := attribute(filepath.Join(a.sys, "block", m.dm), "dm/suspended")
		return len(pending) == 0 && suspended == "0" && a.sectors(m.dm) > 0, nil
	})
	if errors.Is(err, errPollTimeout) {
		if a.sectors(m.dm) == 0 {
			return attach.Device{}, errors.Join(fault.New(fault.Unavailable, "multipathd created no map for %s within %s: see its log and that of udev", t.IQN, timeout), refusal)
		}
	} else if err != nil {
		return attach.Device{}, err
	}
	if err := a.checkMap(m, t); err != nil {
		return attach.Device{}, err
	}
	return a.waitNode(ctx, t, m.dm)
}

// joinMap takes the next step for a pending path. It does not wait for the result.
func (a *Attacher) joinMap(ctx context.Context, t attach.Target, p path) error {
	if !p.hasLUN(t.LUN) {
		return a.scan(ctx, p.session, t.LUN)
	}
	number, _ := attribute(filepath.Join(a.sys, "block", p.device.name), "dev")
	if handled, _ := a.readUdevRecord(number); number == "" || !handled {
		return nil
	}
	if err := checkSerial(p.device, t); err != nil {
		return errors.Join(err, a.logout(ctx, p.session))
	}
	answer, err := a.askMultipathd(ctx, "add", "path", p.device.name)
	if answer == "blacklisted" {
		return fault.New(fault.Precondition, "the pool has multipath, but multipathd's blacklist has disk %s: %s", p.device.name, blacklistAdvice)
	}
	return err
}

// resizePaths gives the map the current size of the disk. A map cannot be larger than any of its paths, so
// resizePaths logs out of those that have missed the change. RestorePaths adds them again.
func (a *Attacher) resizePaths(ctx context.Context, t attach.Target) error {
	paths, err := a.paths(t)
	if err != nil {
		return err
	}
	m := mapOf(paths)
	if m.dm == "" {
		return fault.New(fault.Precondition, "LUN %d of %s is not attached to this node", t.LUN, t.IQN)
	}
	var size int64
	for _, p := range paths {
		if !p.works() {
			continue
		}
		if err := a.rescan(ctx, p.device); err != nil {
			return err
		}
		size = max(size, a.sectors(p.device.name))
	}
	if size == 0 {
		return fault.New(fault.Unavailable, "all paths to %s are lost, so the disk's size cannot be read", t.IQN)
	}
	for _, p := range paths {
		if p.device.name != "" && a.sectors(p.device.name) < size {
			if err := a.logout(ctx, p.session); err != nil {
				return err
			}
		}
	}
	// multipathd refuses until it has noticed the removals.
	var refusal error
	err = poll(ctx, a.busyTimeout, func() (bool, error) {
		if a.sectors(m.dm) < size {
			refusal = a.resizeMap(ctx, m, size)
		}
		return a.sectors(m.dm) >= size, nil
	})
	if errors.Is(err, errPollTimeout) {
		return errors.Join(fault.New(fault.Unavailable, "multipath map %s has not grown within %s", m.name, a.busyTimeout), refusal)
	}
	return err
}

// closePaths removes the map, the sessions and the settings of a target that has map settings. The map must be
// unused. Its last close has flushed it, and the paths cache nothing.
func (a *Attacher) closePaths(ctx context.Context, t attach.Target) error {
	if err := a.removeMapOf(ctx, t); err != nil {
		return errors.Join(err, a.resumeQueueing(ctx, t))
	}
	sessions, err := a.sessions(t.IQN)
	for _, s := range sessions {
		err = errors.Join(err, a.logout(ctx, s))
	}
	if err != nil {
		return err
	}
	// The attach of another volume reconfigures multipathd, which can have recreated the map before the logout.
	if err := a.removeMapOf(ctx, t); err != nil {
		return err
	}
	return a.removeMapSettings(ctx, t)
}

// resumeQueueing protects the users of a map that could not be removed. Without a working path, their I/O must
// keep failing, or they would never close the map.
func (a *Attacher) resumeQueueing(ctx context.Context, t attach.Target) error {
	paths, err := a.paths(t)
	if err != nil || !slices.ContainsFunc(paths, path.works) {
		return err
	}
	return a.changeMap(ctx, mapOf(paths), "restorequeueing", "resume the queueing of")
}

func (a *Attacher) removeMapOf(ctx context.Context, t attach.Target) error {
	m, err := a.findMap(t)
	if err != nil || m.dm == "" {
		return err
	}
	// A queued read of udev would keep the map open for the whole outage.
	var queueErr error
	if a.isMultipathdRunning() {
		queueErr = a.disableQueueing(ctx, m)
	}
	flushErr := a.flushMap(ctx, m)
	if flushErr == nil {
		return nil
	}
	if m, err = a.findMap(t); err != nil || m.dm == "" {
		return err // multipathd removes a map without paths itself
	}
	return errors.Join(flushErr, queueErr)
}
