package keyring

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// UnlockDataset reads a dataset and loads its key if necessary. If the record of a clone is
// outdated or damaged, the record of its encryption root is used. The caller must hold the
// key's lock.
func (kr *Keyring) UnlockDataset(ctx context.Context, name string) error {
	d, err := kr.cfg.ZFS.Lookup(ctx, name)
	if err != nil || !d.KeyMissing() {
		return pool.WrapError(err, "read %s", name)
	}
	own, err := record.ReadKey(d)
	if err == nil {
		err = kr.TryKeys(ctx, d.EncryptionRoot(), own, kr.cfg.ZFS.LoadKey)
	}
	if fault.Kind(err) != fault.Precondition || d.EncryptionRoot() == name {
		return err
	}
	root, readErr := kr.cfg.ZFS.Lookup(ctx, d.EncryptionRoot())
	if readErr != nil {
		return errors.Join(err, readErr)
	}
	if other, damage := record.ReadKey(root); damage == nil && !reflect.DeepEqual(own, other) {
		return kr.TryKeys(ctx, root.Name, other, kr.cfg.ZFS.LoadKey)
	}
	return err
}

// keyUsers counts the running operations that need a key, by the ID of the key's record.
type keyUsers struct {
	mu     sync.Mutex
	counts map[string]int
}

func (u *keyUsers) add(id string, n int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.counts == nil {
		u.counts = map[string]int{}
	}
	if u.counts[id] += n; u.counts[id] == 0 {
		delete(u.counts, id)
	}
}

func (u *keyUsers) has(id string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.counts[id] > 0
}

// Use unlocks an encrypted volume or tombstone. The key stays loaded at least until the
// caller calls done.
func (kr *Keyring) Use(ctx context.Context, r *record.Volume) (done func(), err error) {
	mayBeLocked := r.IsEncrypted() && (r.Params.Relock || r.Dataset.KeyMissing())
	if !mayBeLocked {
		return func() {}, nil
	}
	id := r.KeyLockID()
	release, err := kr.Lock(ctx, id)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := kr.UnlockDataset(ctx, kr.pools.CurrentName(ctx, r)); err != nil {
		return nil, r.UnlockError(err)
	}
	kr.keyUsers.add(id, 1)
	return func() {
		kr.keyUsers.add(id, -1)
		kr.RelockOrLog(ctx, r)
	}, nil
}

// LockedMessage explains why the key of a volume is not loaded, without calling a KMS.
func (kr *Keyring) LockedMessage(r *record.Volume) string {
	if !r.IsEncrypted() {
		return record.KeyMissingError(r.Dataset.Name).Error()
	}
	if err := kr.Risk(r); err != nil {
		return "the volume is locked: " + err.Error()
	}
	k, _ := record.ReadKey(r.Dataset) // Risk has reported any damage
	return fmt.Sprintf("the volume is locked until KMS %q unwraps its key (key ID %q): run `tarn keys verify` to see the cause", k.Current.KMS, k.Current.KeyID)
}

// UseDataset is like Use, but first reads the dataset of an encrypted volume or tombstone.
func (kr *Keyring) UseDataset(ctx context.Context, id volume.ID, dataset string) (done func(), err error) {
	d, err := kr.cfg.ZFS.Lookup(ctx, dataset)
	if errors.Is(err, zfs.ErrNotExist) {
		// Do not return fault.NotFound. The volume might have become a tombstone, where a retry can
		// find its snapshots.
		return nil, fault.New(fault.Busy, "volume %s is being deleted: retry later", id)
	}
	if err != nil {
		return nil, pool.WrapError(err, "read volume %s", id)
	}
	r, err := record.ParseUsable(id, d)
	if err != nil {
		return nil, err
	}
	return kr.Use(ctx, r)
}
