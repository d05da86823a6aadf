package receive

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Renew prepares the copy for a promotion. It keeps the data that an interrupted round has delivered, drops the
// publications, and gives each volume an identity that no node has mounted. It is idempotent.
func (c Copy) Renew(ctx context.Context, identity string) error {
	noSender := &Round{Copy: c}
	removePartials := func(ctx context.Context, l listing) (bool, error) {
		return c.remove(ctx, l, func(e *manifest.Entry) fate {
			if uuid := strings.TrimPrefix(e.Path, partialPrefix); l.partials[uuid] == e {
				return noSender.fateOfPartial(l, uuid)
			}
			return unchanged
		})
	}
	// The aborts free the space that the renames need.
	l, err := c.apply(ctx, noSender.abortStale, c.finishPartials, removePartials)
	if err != nil {
		return err
	}
	return forEach(l.Volumes(), func(e *manifest.Entry) error { return c.renewVolume(ctx, e, identity) })
}

func (c Copy) renewVolume(ctx context.Context, e *manifest.Entry, identity string) error {
	for _, s := range e.Snapshots {
		if err := c.nameSnapshot(ctx, e, s); err != nil {
			c.Log.WithError(err).WithField("snapshot", s.Name).Warn("cannot name a snapshot of the interrupted round")
		}
	}
	properties := withoutPublications(e.Dataset)
	for name, value := range e.LocalPrefix(volume.PropPending) {
		delete(properties, volume.PropPending+name)
		if err := c.ZFS.SetAll(ctx, e.Name, []zfs.Setting{{Name: name, Value: value}}); err != nil {
			c.Log.WithError(err).WithField("dataset", e.Name).WithField(name, value).Error("cannot set a size of the interrupted round; set it with zfs")
		}
	}
	renewed, err := record.NewIdentity(e.Dataset, identity)
	if err != nil {
		return err
	}
	for _, s := range renewed {
		properties[s.Name] = s.Value
	}
	_, err = c.setProperties(ctx, e.Dataset, properties)
	return err
}

// nameSnapshot gives a snapshot the name that markArrival has stored.
func (c Copy) nameSnapshot(ctx context.Context, e *manifest.Entry, s zfs.Dataset) error {
	name, isMarked := s.Own(volume.PropReplaces)
	if !isMarked || !record.IsRoundSnapshot(s.Name) {
		return nil
	}
	return c.ZFS.Rename(ctx, s.Name, e.Name+"@"+name)
}
