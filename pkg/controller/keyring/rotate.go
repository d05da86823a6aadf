package keyring

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// verifyKey checks that the key in a dataset's own key record unlocks that dataset. The caller
// must hold the key's lock.
func (kr *Keyring) verifyKey(ctx context.Context, e Entry) error {
	d, err := kr.cfg.ZFS.Get(ctx, e.Dataset)
	if err != nil {
		return pool.WrapError(err, "read %s", e.Dataset)
	}
	if d.EncryptionRoot() == "" {
		return fault.New(fault.Precondition, "dataset %s has a wrapped key but is not encrypted: copy its data into a new encrypted volume", d.Name)
	}
	key, _, err := kr.acceptedKey(ctx, d.EncryptionRoot(), d)
	clear(key)
	return err
}

// acceptedKey unwraps the keys in the records of the datasets, and returns the first key that
// opens the encryption root. The second result is the wrapped form of that key. The error is
// fault.Precondition only if every key is certainly unusable.
func (kr *Keyring) acceptedKey(ctx context.Context, root string, datasets ...zfs.Dataset) ([]byte, record.WrappedKey, error) {
	var first, undecided error
	tried := map[string]bool{}
	for _, d := range datasets {
		k, err := record.ReadKey(d)
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}
		for _, w := range k.WrappedKeys() {
			if tried[string(w.Ciphertext)] {
				continue
			}
			tried[string(w.Ciphertext)] = true
			key, err := kr.unwrapKey(ctx, w)
			if err == nil {
				err = kr.cfg.ZFS.CheckKey(ctx, root, key)
			}
			if err == nil {
				return key, w, nil
			}
			clear(key)
			switch err = pool.WrapError(err, "check the key of %s", root); {
			case errors.Is(err, zfs.ErrWrongKey):
			case fault.Kind(err) == fault.Precondition:
				first = cmp.Or(first, err)
			default:
				undecided = cmp.Or(undecided, err)
			}
		}
	}
	return nil, record.WrappedKey{}, cmp.Or(undecided, first, fault.New(fault.Precondition,
		"ZFS rejects the unwrapped key of %s: check the KMS plugin, or restore the wrapped key from the newest export with `tarn keys import`", datasets[0].Name))
}

// rotateKey rewraps or replaces a key in all datasets that share the key. After every step, the
// stored records contain the key that ZFS currently accepts, so a crash is harmless. The caller
// must hold the key's lock.
//
// A rekey also rescues an unlocked volume that has no usable record, because `zfs change-key`
// needs only the loaded key.
func (kr *Keyring) rotateKey(ctx context.Context, r Request, e Entry) error {
	sharers, err := kr.lockedSharers(ctx, e)
	if err != nil {
		return err
	}
	root := sharers[0]
	old, current, err := kr.acceptedKey(ctx, root.Name, sharers...)
	if fault.Kind(err) == fault.Precondition && canRescue(e.pool, root) {
		if r.Action != Rekey {
			return fmt.Errorf("%w; the volume is still unlocked, so `tarn keys rekey` can rescue it", err)
		}
		current, err = e.key.Current, nil
	}
	if err != nil {
		return err
	}
	defer clear(old)
	key, err := kr.nextKey(ctx, r.Action, root, old)
	if err != nil {
		return err
	}
	defer clear(key)
	next, err := kr.Wrap(ctx, cmp.Or(r.To, current.KMS, e.record.Params.KMS), key)
	if err != nil {
		return err
	}
	if current.KMS == "" {
		current = next // a damaged record has no key to keep
	}
	if !bytes.Equal(key, old) {
		if err := kr.writeKeyRecords(ctx, sharers, record.Key{ID: e.key.ID, Current: current, Pending: &next}); err != nil {
			return err
		}
		if err := kr.replaceZFSKey(ctx, root, old, key); err != nil {
			return err
		}
		// Read the datasets again. The record with the pending key might have been split over
		// several properties. WriteRecord removes these parts only if they appear in the
		// zfs.Dataset that it is given.
		if sharers, err = kr.lockedSharers(ctx, e); err != nil {
			return err
		}
	}
	if err := kr.writeKeyRecords(ctx, sharers, record.Key{ID: e.key.ID, Current: next}); err != nil {
		return err
	}
	kr.cfg.Log.WithFields(logrus.Fields{"volume": e.Volume, "datasets": len(sharers), "kms": next.KMS, "key_id": next.KeyID}).Info("volume " + keyResults[r.Action])
	return nil
}

// canRescue reports whether Tarn may replace the loaded key of an encryption root without knowing
// that key. The key of any dataset but a volume or tombstone belongs to the administrator.
func canRescue(p *pool.Pool, root zfs.Dataset) bool {
	id, valid := p.VolumeOf(root.Name)
	r, ours := record.Read(id, root)
	isEncryptedVolume := valid && ours && r.IsEncrypted()
	return isEncryptedVolume && !root.KeyMissing()
}

// nextKey returns the ZFS key that root must have after the action.
//
// If an interrupted rekey left a pending key, nextKey returns that key, even for a rewrap. The
// `zfs change-key` that the killed process started can still succeed later. Dropping the
// pending key could therefore make the data unreadable.
func (kr *Keyring) nextKey(ctx context.Context, action Action, root zfs.Dataset, old []byte) ([]byte, error) {
	if k, damage := record.ReadKey(root); damage == nil && k.Pending != nil {
		switch pending, err := kr.unwrapKey(ctx, *k.Pending); {
		case errors.Is(err, fault.Precondition): // The KMS has lost that key, so keeping it is useless.
		case err != nil, !bytes.Equal(pending, old):
			return pending, err
		default:
			clear(pending)
		}
	}
	if action == Rekey {
		return zfs.NewKey(), nil
	}
	return old, nil
}

// lockedSharers returns the datasets that share the key of e, beginning with the encryption
// root. It fails if the volume was recreated with a new key, because the caller has locked
// only the old key.
func (kr *Keyring) lockedSharers(ctx context.Context, e Entry) ([]zfs.Dataset, error) {
	sharers, err := kr.keySharers(ctx, e.pool, e.Dataset)
	hasSameKey := func(d zfs.Dataset) bool {
		k, err := record.ReadKey(d)
		if err == nil {
			return k.ID == e.key.ID
		}
		wasDamagedBefore := e.err != nil
		return wasDamagedBefore && record.UUIDOf(d) == e.UUID
	}
	if err == nil && !slices.ContainsFunc(sharers, hasSameKey) {
		err = fault.New(fault.Aborted, "volume %s was replaced while the command ran: repeat the command", e.Volume)
	}
	return sharers, err
}

// replaceZFSKey changes the key of an encryption root. ZFS requires that the old key is loaded.
func (kr *Keyring) replaceZFSKey(ctx context.Context, root zfs.Dataset, old, key []byte) error {
	if root.KeyMissing() {
		if err := kr.cfg.ZFS.LoadKey(ctx, root.Name, old); err != nil {
			return pool.WrapError(err, "load the key of %s", root.Name)
		}
	}
	return pool.WrapError(kr.cfg.ZFS.ChangeKey(ctx, root.Name, key), "change the key of %s", root.Name)
}
