package fakezfs

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Inherited implements controller.ZFS.
func (f *ZFS) Inherited(ctx context.Context, filesystem string) (zfs.Inherited, error) {
	d, err := f.Get(ctx, filesystem)
	return d.Inherited(), err
}
