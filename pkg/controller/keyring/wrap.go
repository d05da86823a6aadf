package keyring

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func forKMS(w record.WrappedKey) kms.Wrapped {
	return kms.Wrapped{KeyID: w.KeyID, Ciphertext: w.Ciphertext, Annotations: w.Annotations}
}

func (kr *Keyring) kmsClient(name string) (*kms.Client, error) {
	if c := kr.cfg.KMS.Find(name); c != nil {
		return c, nil
	}
	return nil, fault.New(fault.Precondition, "KMS %q is not configured: add it under kms in the controller's configuration", name)
}

// Wrap encrypts a key with the named KMS, and verifies that the KMS can decrypt the result.
func (kr *Keyring) Wrap(ctx context.Context, name string, key []byte) (record.WrappedKey, error) {
	c, err := kr.kmsClient(name)
	if err != nil {
		return record.WrappedKey{}, err
	}
	w, err := c.Wrap(ctx, key)
	return record.WrappedKey{KMS: name, KeyID: w.KeyID, Ciphertext: w.Ciphertext, Annotations: w.Annotations}, err
}

// unwrapKey decrypts a key. The caller should clear the result after use.
func (kr *Keyring) unwrapKey(ctx context.Context, w record.WrappedKey) ([]byte, error) {
	c, err := kr.kmsClient(w.KMS)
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

// TryKeys unwraps the current key and passes it to try, which is ZFS.LoadKey or ZFS.CheckKey.
// If the current key is unusable, TryKeys continues with the pending key.
func (kr *Keyring) TryKeys(ctx context.Context, root string, k record.Key, try func(context.Context, string, []byte) error) error {
	key, err := kr.unwrapKey(ctx, k.Current)
	defer clear(key)
	if err == nil {
		err = try(ctx, root, key)
	}
	if errors.Is(err, zfs.ErrWrongKey) {
		err = k.Current.WrongKeyError()
	}
	if k.Pending != nil && fault.Kind(err) == fault.Precondition {
		return kr.TryKeys(ctx, root, record.Key{Current: *k.Pending}, try)
	}
	return pool.WrapError(err, "load the key of %s", root)
}
