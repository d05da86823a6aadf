package receive

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// setVolumeProperties gives a volume its properties. If the volumes that this host serves cannot spare the space for a
// larger reservation, the old one stays, and the new one waits for a later round or a promotion.
func (r *Round) setVolumeProperties(ctx context.Context, v manifest.Volume, d zfs.Dataset) (changed bool, err error) {
	properties, wanted := propertiesFor(v, d), v.Dataset(r.Parent)
	growth := max(wanted.Bytes("refreservation")-d.Bytes("refreservation"), wanted.Bytes("reservation")-max(d.Bytes("reservation"), d.Bytes("used")))
	if growth <= 0 {
		return r.setProperties(ctx, d, properties)
	}
	r.reserving.Lock()
	defer r.reserving.Unlock()
	refusal := r.CheckRoom(ctx, growth)
	if refusal != nil {
		refusal = fmt.Errorf("cannot reserve its space: %w", refusal)
		postponeReservations(properties, d)
	}
	changed, err = r.setProperties(ctx, d, properties)
	return changed, errors.Join(refusal, err)
}

func postponeReservations(properties map[string]string, d zfs.Dataset) {
	present := manifest.PropertiesOf(d)
	for _, name := range []string{"refreservation", "reservation"} {
		if properties[name] == "" {
			continue
		}
		properties[volume.PropPending+name] = properties[name]
		properties[name] = present[name]
		if present[name] == "" {
			delete(properties, name)
		}
	}
}
