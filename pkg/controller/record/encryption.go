package record

import (
	"cmp"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// IsEncrypted reports whether the driver manages the volume's key. It checks both the stored
// request and the key record, because one of them might be damaged.
func (r *Volume) IsEncrypted() bool { return r.Params.Encrypted || HasKey(r.Dataset) }

// NeedsAdminKey reports whether the volume waits for a key that only an administrator can load.
func (r *Volume) NeedsAdminKey() bool { return r.Dataset.KeyMissing() && !r.IsEncrypted() }

// AdminKeyError returns the error for a volume for which NeedsAdminKey is true.
func (r *Volume) AdminKeyError() error {
	return fault.New(fault.Precondition, "volume %s: %w", r.ID, KeyMissingError(r.Dataset.Name))
}

// WantsKey reports whether the volume's key should stay loaded.
func (r *Volume) WantsKey() bool { return !r.Params.Relock || len(r.Publications) > 0 }

// KeyLockID returns the ID to pass to Keyring.Lock for this volume. The ID is empty if the key
// record is damaged, so all such volumes share one lock.
func (r *Volume) KeyLockID() string {
	k, _ := ReadKey(r.Dataset)
	return k.ID
}

// KMSName returns the KMS that wraps the volume's key. After `tarn keys rewrap --to`, it differs
// from the KMS of the stored request.
func (r *Volume) KMSName() string {
	k, _ := ReadKey(r.Dataset)
	return cmp.Or(k.Current.KMS, r.Params.KMS)
}

// UnlockError wraps the reason why the volume's key cannot be loaded.
func (r *Volume) UnlockError(cause error) error {
	return fmt.Errorf("cannot unlock volume %s: %w", r.ID, cause)
}

// KeyMissingError reports that the encryption key of a dataset is not loaded. Its value is
// the dataset name.
type KeyMissingError string

func (e KeyMissingError) Error() string {
	return fmt.Sprintf("the encryption key of %s is not loaded: run `zfs load-key`", string(e))
}
