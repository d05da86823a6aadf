package iscsi

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/attach"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

var _ attach.Severer = (*Attacher)(nil)

// Sever implements attach.Severer. No other disk gets the number of a disk that is still open. The kubelet
// keeps each block volume open through a loop device.
func (a *Attacher) Sever(ctx context.Context, t attach.Target) error {
	sessions, err := a.sessions(t.IQN)
	for _, s := range sessions {
		// Log out even if a map keeps its queue, because the old host must get no further write.
		err = errors.Join(err, a.stopQueueing(ctx, s), a.logout(ctx, s))
	}
	return err
}

// stopQueueing makes the multipath maps of a session fail their I/O once the session has ended.
// The kernel removes each map when its last user has closed it.
func (a *Attacher) stopQueueing(ctx context.Context, s session) error {
	disks, err := s.disks()
	if err != nil {
		return err
	}
	for _, d := range disks {
		m, ok, err := a.multipathOf(d.name)
		if err == nil && ok {
			_, err = a.run.Run(ctx, run.Cmd{Tool: "multipathd", Args: []string{"disablequeueing", "map", m.name}})
			_, removal := a.run.Run(ctx, run.Cmd{Tool: "dmsetup", Args: []string{"remove", "--deferred", m.name}})
			err = errors.Join(err, removal)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
