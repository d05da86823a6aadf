package keyring

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Relock unmounts the volumes that share r's key and unloads the key. It does nothing while one
// of the volumes is published or an operation needs the key. It fails unless it has just
// unwrapped that key; see checkReloadable. The result reports whether the key is now unloaded.
func (kr *Keyring) Relock(ctx context.Context, r *record.Volume) (bool, error) {
	p, id := kr.pools.Find(r.ID.Pool), r.KeyLockID()
	release, err := kr.Lock(ctx, id)
	if err != nil {
		return false, err
	}
	defer release()
	if kr.keyUsers.has(id) {
		return false, nil
	}
	states, err := kr.States(ctx, p)
	name := kr.pools.CurrentName(ctx, r)
	key := states[name]
	if err != nil || !key.Loaded || p.InheritsKey(key.Root) {
		return err == nil && !key.Loaded, err
	}
	records, err := p.ListVolumes(ctx)
	if err != nil {
		return false, err
	}
	var filesystems []*record.Volume
	for _, other := range records {
		switch {
		case states[other.Dataset.Name].Root != key.Root:
		case other.WantsKey():
			return false, nil
		case other.UnsavedWrites() != "":
			return false, fmt.Errorf("the key stays loaded, because an unmount would lose the unsaved writes of volume %s", other.ID)
		case other.Params.Kind() == volume.Filesystem:
			filesystems = append(filesystems, other)
		}
	}
	if err := kr.checkReloadable(ctx, name); err != nil {
		return false, fmt.Errorf("the key stays loaded: %w", err)
	}
	for _, other := range filesystems {
		if err := kr.pools.Unmount(ctx, other); err != nil {
			return false, err
		}
	}
	err = pool.RetryBusy(ctx, r.ID, func() error { return kr.cfg.ZFS.UnloadKey(ctx, key.Root) })
	return err == nil, err
}

// RelockOrLog calls Relock if the volume is unpublished and has the parameter relock. A failure is
// only logged, because an error would keep the volume attached to its node. The next reconcile
// tries again.
func (kr *Keyring) RelockOrLog(ctx context.Context, r *record.Volume) {
	if !r.Params.Relock || kr.pools.Publications().Has(r.ExportID) {
		// The check uses the cache, because r.Publications can be outdated after a long copy.
		return
	}
	ctx, cancel := op.Uninterrupted(ctx, min(pool.StepTimeout, kr.cfg.Operation))
	defer cancel()
	_, err := kr.Relock(ctx, r)
	kr.LogRelockError(r, err)
}

// LogRelockError logs the result of Relock, unless it is nil or repeats the volume's last error.
func (kr *Keyring) LogRelockError(r *record.Volume, err error) {
	if kr.logOnce.IsNewError("relock "+r.UUID, err) {
		kr.pools.Log(r.ID).WithError(err).Warn("cannot unload the volume's key, will retry")
	}
}
