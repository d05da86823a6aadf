package controller

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kms"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

func forKMS(w record.WrappedKey) kms.Wrapped {
	return kms.Wrapped{KeyID: w.KeyID, Ciphertext: w.Ciphertext, Annotations: w.Annotations}
}

// writeKeyRecord replaces the key record of d. It writes any parts first and volume.PropKey
// last, so d has either the old or the new record after a crash. The caller must hold the key's
// lock.
func (s *Service) writeKeyRecord(ctx context.Context, d zfs.Dataset, k record.Key) error {
	list, err := k.Settings()
	if err != nil {
		return err
	}
	parts, head := list[:len(list)-1], list[len(list)-1:]
	if len(parts) > 0 {
		err = s.cfg.ZFS.SetAll(ctx, d.Name, parts)
	}
	if err == nil {
		err = s.cfg.ZFS.SetAll(ctx, d.Name, head)
	}
	for _, name := range record.KeyPartNames(d) {
		if err == nil && !slices.ContainsFunc(parts, func(p zfs.Setting) bool { return p.Name == name }) {
			err = s.cfg.ZFS.Inherit(ctx, d.Name, name)
		}
	}
	return pool.WrapError(err, "store the wrapped key of %s", d.Name)
}
