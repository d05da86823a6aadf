package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kms"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

func (s *Service) kmsClient(name string) (*kms.Client, error) {
	if c := s.cfg.KMS.Find(name); c != nil {
		return c, nil
	}
	return nil, fault.New(fault.Precondition, "KMS %q is not configured: add it under kms in the controller's configuration", name)
}

// wrapKey encrypts a key with the named KMS, and verifies that the KMS can decrypt the result.
func (s *Service) wrapKey(ctx context.Context, name string, key []byte) (record.WrappedKey, error) {
	c, err := s.kmsClient(name)
	if err != nil {
		return record.WrappedKey{}, err
	}
	w, err := c.Wrap(ctx, key)
	return record.WrappedKey{KMS: name, KeyID: w.KeyID, Ciphertext: w.Ciphertext, Annotations: w.Annotations}, err
}

// unwrapKey decrypts a key. The caller should clear the result after use.
func (s *Service) unwrapKey(ctx context.Context, w record.WrappedKey) ([]byte, error) {
	c, err := s.kmsClient(w.KMS)
	if err != nil {
		return nil, err
	}
	key, err := c.Unwrap(ctx, forKMS(w))
	if err == nil && len(key) != zfs.KeyBytes {
		clear(key)
		return nil, w.WrongKeyError()
	}
	return key, err
}

// tryKeys unwraps the current key and passes it to try, which is ZFS.LoadKey or ZFS.CheckKey.
// If the current key is unusable, tryKeys continues with the pending key.
func (s *Service) tryKeys(ctx context.Context, root string, k record.Key, try func(context.Context, string, []byte) error) error {
	key, err := s.unwrapKey(ctx, k.Current)
	defer clear(key)
	if err == nil {
		err = try(ctx, root, key)
	}
	if errors.Is(err, zfs.ErrWrongKey) {
		err = k.Current.WrongKeyError()
	}
	if k.Pending != nil && fault.Kind(err) == fault.Precondition {
		return s.tryKeys(ctx, root, record.Key{Current: *k.Pending}, try)
	}
	return pool.WrapError(err, "load the key of %s", root)
}

// unlockDataset reads a dataset and loads its key if necessary. If the record of a clone is
// outdated or damaged, the record of its encryption root is used. The caller must hold the
// key's lock.
func (s *Service) unlockDataset(ctx context.Context, name string) error {
	d, err := s.cfg.ZFS.Lookup(ctx, name)
	if err != nil || !d.KeyMissing() {
		return pool.WrapError(err, "read %s", name)
	}
	own, err := record.ReadKey(d)
	if err == nil {
		err = s.tryKeys(ctx, d.EncryptionRoot(), own, s.cfg.ZFS.LoadKey)
	}
	if fault.Kind(err) != fault.Precondition || d.EncryptionRoot() == name {
		return err
	}
	root, readErr := s.cfg.ZFS.Lookup(ctx, d.EncryptionRoot())
	if readErr != nil {
		return errors.Join(err, readErr)
	}
	if other, damage := record.ReadKey(root); damage == nil && !reflect.DeepEqual(own, other) {
		return s.tryKeys(ctx, root.Name, other, s.cfg.ZFS.LoadKey)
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

// useKey unlocks an encrypted volume or tombstone. The key stays loaded at least until the
// caller calls done.
func (s *Service) useKey(ctx context.Context, r *record.Volume) (done func(), err error) {
	if !r.IsEncrypted() || !r.Params.Relock && !r.Dataset.KeyMissing() {
		return func() {}, nil
	}
	id := r.KeyLockID()
	release, err := s.lockKey(ctx, id)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := s.unlockDataset(ctx, s.pools.CurrentName(ctx, r)); err != nil {
		return nil, r.UnlockError(err)
	}
	s.keyUsers.add(id, 1)
	return func() {
		s.keyUsers.add(id, -1)
		s.relockOrLog(ctx, r)
	}, nil
}

// relockOrLog calls relock if the volume is unpublished and has the parameter relock. A
// failure is only logged, because an error would keep the volume attached to its node. The
// next reconcile tries again.
func (s *Service) relockOrLog(ctx context.Context, r *record.Volume) {
	if !r.Params.Relock || s.pools.Publications().Has(r.UUID) {
		// The check uses s.published, because r.publications can be outdated after a long copy.
		return
	}
	ctx, cancel := op.Uninterrupted(ctx, min(pool.StepTimeout, s.cfg.Operation))
	defer cancel()
	_, err := s.relock(ctx, r)
	s.logRelockError(r, err)
}

func (s *Service) logRelockError(r *record.Volume, err error) {
	if s.logOnce.IsNewError("relock "+r.UUID, err) {
		s.pools.Log(r.ID).WithError(err).Warn("cannot unload the volume's key, will retry")
	}
}

// relock unmounts the volumes that share r's key and unloads the key. It does nothing while one
// of the volumes is published or an operation needs the key. It fails if the key could not be
// loaded again. The result reports whether the key is now unloaded.
func (s *Service) relock(ctx context.Context, r *record.Volume) (bool, error) {
	p, id := s.pools.Find(r.ID.Pool), r.KeyLockID()
	release, err := s.lockKey(ctx, id)
	if err != nil {
		return false, err
	}
	defer release()
	if s.keyUsers.has(id) {
		return false, nil
	}
	states, err := s.keyStates(ctx, p)
	name := s.pools.CurrentName(ctx, r)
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
		case other.Params.Kind() == volume.Filesystem:
			filesystems = append(filesystems, other)
		}
	}
	if err := s.checkReloadable(ctx, name); err != nil {
		return false, fmt.Errorf("the key stays loaded, because it could not be loaded again: %w", err)
	}
	for _, other := range filesystems {
		if err := s.pools.Unmount(ctx, other); err != nil {
			return false, err
		}
	}
	err = pool.RetryBusy(ctx, r.ID, func() error { return s.cfg.ZFS.UnloadKey(ctx, key.Root) })
	return err == nil, err
}

// lockedMessage explains why the key of a volume is not loaded, without calling a KMS.
func (s *Service) lockedMessage(r *record.Volume) string {
	if !r.IsEncrypted() {
		return record.KeyMissingError(r.Dataset.Name).Error()
	}
	if err := s.keyRisk(r); err != nil {
		return "the volume is locked: " + err.Error()
	}
	k, _ := record.ReadKey(r.Dataset) // keyRisk has reported any damage
	return fmt.Sprintf("the volume is locked until KMS %q unwraps its key (key id %q): run `tarn keys verify` to see the cause", k.Current.KMS, k.Current.KeyID)
}
