package room

import (
	"context"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ReservedBytes returns the reservation of a volume with the given size in pool p.
func ReservedBytes(ctx context.Context, host pool.Host, p *pool.Pool, params class.Params, bytes int64) (int64, error) {
	if params.Thin || params.Kind() != volume.Disk {
		return params.Reservation(bytes), nil
	}
	spec := zfs.Spec{
		Name: p.Dataset(".dry-run"), VolumeBytes: bytes,
		Properties: []zfs.Setting{{Name: "volblocksize", Value: strconv.FormatInt(params.BlockBytes(), 10)}},
	}
	reserved, err := host.ZvolReservation(ctx, spec)
	return reserved, pool.WrapError(err, "compute the reservation of a zvol in pool %q", p.Name)
}

// CheckReservation returns zfs.ErrNoSpace if the reservation of a received volume would take a pool below its floor.
// The volume's snapshot holds its data, so all of the reservation counts. Unlike Admit, it works outside the daemon,
// where the trash is unknown.
func (g *Guard) CheckReservation(ctx context.Context, p *pool.Pool, params class.Params, sizeBytes int64) error {
	reserved, err := ReservedBytes(ctx, g.cfg.Host, p, params, sizeBytes)
	if err != nil {
		return err
	}
	s, err := g.Measure(ctx, p)
	if err == nil && reserved+metadataBytes > s.expected()-s.floor() {
		return zfs.ErrNoSpace
	}
	return err
}
