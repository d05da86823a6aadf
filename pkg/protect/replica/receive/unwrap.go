package receive

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
)

// keyConcerns names a volume for each key of a KMS that this host cannot use. Such a copy is current, but the loss of
// the active host could take the only key with it. One volume stands for all others with the same key of the KMS.
func (c Copy) keyConcerns(ctx context.Context, l listing) (concerns []string) {
	type kmsKey struct{ kms, id string }
	isTried := map[kmsKey]bool{}
	for _, e := range l.Volumes() {
		if e.Encryption() != manifest.OwnKey || !record.HasKey(e.Dataset) {
			continue
		}
		key, err := record.ReadKey(e.Dataset)
		wrapper := kmsKey{key.Current.KMS, key.Current.KeyID}
		if err == nil && !isTried[wrapper] {
			isTried[wrapper] = true
			err = c.Keys.TryKeys(ctx, e.EncryptionRoot(), key, func(context.Context, string, []byte) error { return nil })
		}
		if err != nil {
			concerns = append(concerns, fmt.Sprintf("the standby cannot unlock %s, so give it the active host's KMS and keys: %v", e.Path, err))
		}
	}
	return concerns
}
