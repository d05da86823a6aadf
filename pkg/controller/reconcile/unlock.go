package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// unlockAndExport unlocks and exports the volumes of a pool. Each KMS has its own workers, so
// a KMS that hangs delays only its own locked volumes.
func (rc *Reconciler) unlockAndExport(ctx context.Context, p *pool.Pool, records []*record.Volume, state *pass) error {
	keys, err := rc.readKeyStates(ctx, p, records, state)
	var ready []*record.Volume
	byKMS := map[string][]*record.Volume{}
	for _, r := range records {
		key, listed := keys[r.Dataset.Name]
		locked := listed && !key.Loaded && r.IsEncrypted()
		state.setLocked(r, locked)
		if locked && r.Err == nil && r.WantsKey() {
			name := r.KMSName()
			byKMS[name] = append(byKMS[name], r)
		} else {
			ready = append(ready, r)
		}
	}
	var group errgroup.Group
	group.Go(func() error { return rc.reconcileVolumes(ctx, ready, state) })
	for name, list := range byKMS {
		u := &unlockPass{rc: rc, p: p, client: rc.cfg.KMS.Find(name), states: keys, state: state}
		group.Go(func() error { return u.run(ctx, list) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	rc.relockIdle(ctx, p, records, keys, state)
	return err
}

// unlockPass unlocks the volumes of one pool and KMS during one reconcile.
type unlockPass struct {
	rc     *Reconciler
	p      *pool.Pool
	client *kms.Client // nil if the KMS is not configured
	states map[string]zfs.KeyState
	state  *pass
	// loaded is the set of encryption roots that this pass has unlocked.
	loaded sync.Map
	// outage is set once the KMS is found to be down. The remaining volumes then fail without
	// calling the KMS, because each call would wait for the timeout.
	outage atomic.Pointer[error]
}

// run unlocks the given volumes. Published volumes are unlocked and exported first, because
// their nodes are waiting.
func (u *unlockPass) run(ctx context.Context, list []*record.Volume) error {
	var published, idle []*record.Volume
	for _, r := range list {
		if len(r.Publications) > 0 {
			published = append(published, r)
		} else {
			idle = append(idle, r)
		}
	}
	u.unlockEach(ctx, published)
	err := u.rc.reconcileVolumes(ctx, slices.DeleteFunc(published, func(r *record.Volume) bool { return u.state.isLocked(r.Dataset.Name) }), u.state)
	u.unlockEach(ctx, idle)
	return err
}

func (u *unlockPass) unlockEach(ctx context.Context, list []*record.Volume) {
	var group errgroup.Group
	group.SetLimit(keyring.Workers)
	for _, r := range list {
		group.Go(func() error {
			err := u.rc.pools.Background("unlock", r.ID.Pool, r.ID.String()).Do(ctx, func(ctx context.Context) error { return u.unlockAndMount(ctx, r) })
			u.state.recordExportError(r.UUID, err)
			if u.rc.logOnce.IsNewError("unlock "+r.UUID, err) {
				u.rc.pools.Log(r.ID).WithError(err).Error("cannot unlock volume, will retry")
			}
			return nil
		})
	}
	_ = group.Wait() // the goroutines always return nil
}

// unlockAndMount unlocks a volume, and mounts it if it is a published filesystem. Mounting early
// lets a single edit of etab export all of these volumes.
func (u *unlockPass) unlockAndMount(ctx context.Context, r *record.Volume) (err error) {
	if u.rc.pools.HasChanged(r.ID) {
		if _, r, err = u.rc.pools.Load(ctx, r.ID, pool.OnlyUsable); err != nil || !r.WantsKey() {
			return fault.IgnoreNotFound(err)
		}
	}
	u.rc.pools.Publications().Update(r)
	if err := u.unlock(ctx, r); err != nil {
		return r.UnlockError(err)
	}
	u.state.setLocked(r, false)
	if r.Params.Kind() == volume.Filesystem && len(r.Publications) > 0 {
		_, err = u.p.EnsureMounted(ctx, r)
	}
	return err
}

// unlock loads the key of a volume. The first attempt uses the key record from the pool's
// listing, which avoids another read. That record can be outdated, so a second attempt reads
// the dataset again.
func (u *unlockPass) unlock(ctx context.Context, r *record.Volume) error {
	release, err := u.rc.keys.Lock(ctx, r.KeyLockID())
	if err != nil {
		return err
	}
	defer release()
	root := u.states[r.Dataset.Name].Root
	if _, done := u.loaded.Load(root); done {
		return nil
	}
	k, err := record.ReadKey(r.Dataset)
	if outage := u.outage.Load(); outage != nil {
		return fault.New(fault.Unavailable, "cannot unwrap a key with KMS %q (key ID %q): %w", r.KMSName(), k.Current.KeyID, *outage)
	}
	if err == nil {
		err = u.rc.keys.TryKeys(ctx, root, k, u.rc.cfg.ZFS.LoadKey)
	}
	if err != nil && fault.Kind(err) != fault.Unavailable {
		err = u.rc.keys.UnlockDataset(ctx, r.Dataset.Name)
	}
	if err == nil {
		u.loaded.Store(root, true)
	} else if fault.Kind(err) == fault.Unavailable && u.client != nil {
		u.recordOutage(ctx)
	}
	return err
}

func (u *unlockPass) recordOutage(ctx context.Context) {
	outage := ctx.Err()
	if err := u.client.Status().Err; err != nil {
		outage = err
		u.rc.awaitedKMS.Store(u.client, true)
	}
	if outage != nil {
		u.outage.Store(&outage)
	}
}

// hasKMSReturned reports whether a KMS has recovered from an outage, which can have kept volumes
// locked or unlocked. Each recovery is reported only once.
func (rc *Reconciler) hasKMSReturned() (returned bool) {
	for _, c := range rc.cfg.KMS {
		if c.Status().Err != nil {
			rc.awaitedKMS.Store(c, true)
		} else if _, wasDown := rc.awaitedKMS.LoadAndDelete(c); wasDown {
			returned = true
		}
	}
	return returned
}

// relockIdle unloads the keys of unpublished volumes that have the parameter relock. Such a
// key can still be loaded after a crash, an outage of its KMS or a failed relock.
func (rc *Reconciler) relockIdle(ctx context.Context, p *pool.Pool, records []*record.Volume, keys map[string]zfs.KeyState, state *pass) {
	byRoot := map[string][]*record.Volume{}
	for _, r := range slices.Concat(records, p.Index.ListTombstones()) {
		if key := keys[r.Dataset.Name]; key.Loaded {
			byRoot[key.Root] = append(byRoot[key.Root], r)
		}
	}
	// Each further call of a KMS that is down would wait for the timeout.
	outages := map[string]error{}
	for root, sharers := range byRoot {
		if slices.ContainsFunc(sharers, (*record.Volume).WantsKey) {
			continue
		}
		name := sharers[0].KMSName()
		err := outages[name]
		if err == nil {
			err = rc.relock(ctx, p, root, sharers, state)
			rc.keys.LogRelockError(sharers[0], err)
		}
		if !errors.Is(err, keyring.ErrUnverified) {
			continue
		}
		state.recordPostponed(p, sharers)
		if c := rc.cfg.KMS.Find(name); c != nil && c.Status().Err != nil {
			outages[name] = err
			rc.awaitedKMS.Store(c, true)
		}
	}
}

func (rc *Reconciler) relock(ctx context.Context, p *pool.Pool, root string, sharers []*record.Volume, state *pass) error {
	return rc.pools.Background("relock", p.Name, "relock "+root).Do(ctx, func(ctx context.Context) error {
		locked, err := rc.keys.Relock(ctx, sharers[0])
		for _, r := range sharers {
			state.setLocked(r, locked)
		}
		return err
	})
}
