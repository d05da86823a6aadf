package nvme

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// Follower makes the disks of an Attacher follow their pool to another host. It only resumes their
// I/O. RestorePaths then adds the other controllers, and deletes those of the old host.
//
// A disk from before a promotion cannot reach the promoted copy, whose subsystems have other names.
type Follower struct {
	a       *Attacher
	changed chan struct{}
}

var _ attach.Follower = (*Follower)(nil)

// NewFollower returns the Follower of a.
func NewFollower(a *Attacher) *Follower { return &Follower{a, make(chan struct{}, 1)} }

// Follow implements attach.Follower. It leaves the connections to Run.
func (f *Follower) Follow(pool string, portals []netip.AddrPort) error {
	f.a.pools.Store(pool, slices.Clone(portals))
	select {
	case f.changed <- struct{}{}:
	default:
	}
	return nil
}

// Run connects the staged targets after each Follow, until ctx ends.
func (f *Follower) Run(ctx context.Context, log logrus.FieldLogger, staged func() ([]attach.Target, error)) {
	for ctx.Err() == nil {
		attempt, cancel := context.WithCancel(ctx)
		var work sync.WaitGroup
		targets, err := staged()
		if err != nil {
			log.WithError(err).Error("cannot list the NVMe volumes that follow their pool")
		}
		for _, t := range targets {
			if t.Pool != "" {
				work.Go(func() { f.resume(attempt, log, t) })
			}
		}
		select {
		case <-f.changed:
		case <-ctx.Done():
		}
		cancel()
		work.Wait()
	}
}

// resume retries until a path works, the pool has no host, or the target is detached.
func (f *Follower) resume(ctx context.Context, log logrus.FieldLogger, t attach.Target) {
	var logOnce op.LogOnce
	for range (retry.Backoff{First: 250 * time.Millisecond, Max: pathDelaySeconds * time.Second}).Attempts(ctx) {
		isWaiting, err := f.a.restore(ctx, t, false)
		if !errors.Is(err, context.Canceled) && logOnce.IsNewError(t.NQN, err) {
			log.WithError(err).WithField("pool", t.Pool).Warn("an NVMe disk cannot follow its pool; retrying")
		}
		if !isWaiting {
			return
		}
	}
}
