// Package reconnect makes a node's idle NFS clients contact the new host of a pool at once.
//
// After a failover, the server opens no new file until all known clients have reclaimed their locks,
// or its grace period has passed. An idle client would notice the new server only when it renews its
// lease, up to a minute later (nfs4_schedule_state_renewal in fs/nfs/nfs4renewd.c).
package reconnect

import (
	"context"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// timeout limits one contact. It is longer than the default grace period of an NFS server.
const timeout = 2 * time.Minute

// Waker contacts each pool whose location has changed.
type Waker struct {
	contact func(ctx context.Context, pool string) error
	log     logrus.FieldLogger
	running sync.WaitGroup
	// seen holds the host and the import of each pool that is located.
	seen map[string]string
}

// New returns a Waker. contact must send a request through one NFS mount of a pool, if there is any.
func New(contact func(ctx context.Context, pool string) error, log logrus.FieldLogger) *Waker {
	return &Waker{contact: contact, log: log}
}

// Update takes the current locations, and does not block. The contacts that it starts end with ctx.
// Calls must not overlap.
func (w *Waker) Update(ctx context.Context, locations directory.Locations) {
	now := map[string]string{}
	for key, l := range locations {
		if volume.ProtocolNamed(key.Protocol).Kind != volume.Filesystem || l.Status != directory.Located {
			continue
		}
		if now[key.Pool] = l.Report.Host + " " + l.Report.Import; now[key.Pool] != w.seen[key.Pool] {
			w.running.Go(func() { w.wake(ctx, key.Pool) })
		}
	}
	w.seen = now
}

func (w *Waker) wake(ctx context.Context, pool string) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := w.contact(limited, pool); err != nil && ctx.Err() == nil {
		w.log.WithError(err).WithField("pool", pool).Warn("cannot reach the NFS server of the pool")
	}
}

// Wait waits until all contacts have ended.
func (w *Waker) Wait() { w.running.Wait() }
