package iscsi

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

var _ attach.Severer = (*Attacher)(nil)

// Sever implements attach.Severer. No other disk gets the number of a disk that is still open. The kubelet
// keeps each block volume open through a loop device.
func (a *Attacher) Sever(ctx context.Context, t attach.Target) error {
	sessions, err := a.sessions(t.IQN)
	if err == nil && len(sessions) == 0 {
		// An earlier call can have logged out while multipathd did not answer.
		m, err := a.findMap(t)
		if err != nil || m.dm == "" {
			return err
		}
		return a.disableQueueing(ctx, m)
	}
	for _, s := range sessions {
		if a.cfg.Names.withInitiator(t, s.initiator).Publication > t.Publication {
			continue
		}
		// Log out even if a map keeps its queue, because the old host must get no further write.
		err = errors.Join(err, a.stopQueueing(ctx, s), a.logout(ctx, s))
	}
	return err
}

// stopQueueing makes the multipath maps of a session fail their I/O once the session has ended.
func (a *Attacher) stopQueueing(ctx context.Context, s session) error {
	return a.forEachMap(s, func(m multipath) error { return a.disableQueueing(ctx, m) })
}

func (a *Attacher) disableQueueing(ctx context.Context, m multipath) error {
	return a.changeMap(ctx, m, "disablequeueing", "stop the queueing of")
}

// removeEmptyMap removes the multipath map that has outlived the sessions of a target.
func (a *Attacher) removeEmptyMap(ctx context.Context, t attach.Target) error {
	m, err := a.findMap(t)
	if err != nil || m.dm == "" {
		return err
	}
	paths, err := a.listDir(filepath.Join(a.sys, "block", m.dm, "slaves"))
	if err != nil || len(paths) > 0 {
		return err
	}
	return a.flushMap(ctx, m)
}

// findMap returns the map with the target's WWID, even if it has no path, or else the zero value.
func (a *Attacher) findMap(t attach.Target) (multipath, error) {
	devices, err := filepath.Glob(filepath.Join(a.sys, "block", "dm-*"))
	if err != nil || !volume.ValidUUID(t.Serial) {
		return multipath{}, err
	}
	for _, dir := range devices {
		uuid, _ := attribute(dir, "dm/uuid") // any device can vanish meanwhile
		if name, _ := attribute(dir, "dm/name"); uuid == "mpath-"+wwidOf(t) && name != "" {
			return multipath{dm: filepath.Base(dir), name: name}, nil
		}
	}
	return multipath{}, nil
}
