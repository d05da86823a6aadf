package rebind

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/kube"
)

const (
	// A call without rebind uses a cluster's ID for idLifetime, and waits at most idTimeout for it.
	idLifetime = time.Minute
	idTimeout  = 2 * time.Second
	// pvNamesLifetime lets the claims that arrive together share one list of all PersistentVolumes.
	pvNamesLifetime = 10 * time.Second
)

// recent caches the last successful result of a function.
type recent[T any] struct {
	lifetime time.Duration
	// lock is held during a request, so a caller must be able to stop waiting.
	lock  *semaphore.Weighted
	value T
	at    time.Time
}

func newRecent[T any](lifetime time.Duration) *recent[T] {
	return &recent[T]{lifetime: lifetime, lock: semaphore.NewWeighted(1)}
}

func (r *recent[T]) get(ctx context.Context, read func(last T) (T, error)) (none T, _ error) {
	if err := r.lock.Acquire(ctx, 1); err != nil {
		return none, err
	}
	defer r.lock.Release(1)
	if time.Since(r.at) > r.lifetime {
		value, err := read(r.value)
		if err != nil {
			return value, err
		}
		r.value, r.at = value, time.Now()
	}
	return r.value, nil
}

func (r *recent[T]) set(ctx context.Context, value T) error {
	if err := r.lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer r.lock.Release(1)
	r.value, r.at = value, time.Now()
	return nil
}

// clusterID reads the ID from the API server. It also updates the cache of PlainOrder, because a host ignores the deletion of a volume
// that another cluster owns.
func (b *Binder) clusterID(ctx context.Context) (string, error) {
	id, err := b.cfg.Cluster.ID(ctx)
	if err != nil {
		return "", err
	}
	return id, b.id.set(ctx, id)
}

// PlainOrder returns the order of a call that must also work without the API server.
func (b *Binder) PlainOrder(ctx context.Context) reassign.Order {
	id, _ := b.id.get(ctx, func(last string) (string, error) { // an error means that ctx has ended
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), idTimeout)
		defer cancel()
		id, err := b.cfg.Cluster.ID(ctx)
		if err != nil {
			b.cfg.Log.WithError(err).Debug("cannot identify the cluster")
		}
		return cmp.Or(id, last), nil
	})
	return reassign.Order{Cluster: id}
}

// pvOf returns the PersistentVolume that names a volume, or the zero value. It tries the names that the volume itself
// records. A PersistentVolume that an administrator has written can have any name, so pvOf also tries those in a
// cached list. It reads each PersistentVolume again, because the list can be stale.
func (b *Binder) pvOf(ctx context.Context, c reassign.Candidate) (kube.PV, error) {
	listed, err := b.pvNames.get(ctx, func(map[string][]string) (map[string][]string, error) { return b.cfg.Cluster.PVNames(ctx) })
	if err != nil {
		return kube.PV{}, err
	}
	for _, name := range slices.Compact(append([]string{c.Owner.Volume, c.ID().Component}, listed[c.Volume]...)) {
		if pv, err := b.cfg.Cluster.PV(ctx, name); err != nil || pv.VolumeID == c.Volume {
			return pv, err
		}
	}
	return kube.PV{}, nil
}

// PublishOrder is like PlainOrder, but also names the claim that uses a volume, if that is known.
func (b *Binder) PublishOrder(ctx context.Context, volumeID string) reassign.Order {
	order := b.PlainOrder(ctx)
	if b.cfg.Claims != nil {
		order.Claim = b.cfg.Claims.UserOf(volumeID)
	}
	return order
}
