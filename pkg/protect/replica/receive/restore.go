package receive

import (
	"cmp"
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// PrepareRestore begins a round that adds one volume to an active copy. It changes no other dataset.
func (c Copy) PrepareRestore(ctx context.Context, parent zfs.Dataset, m manifest.Manifest) (*Round, error) {
	if len(m.Volumes) != 1 {
		return nil, cmp.Or(manifest.Summarize(m.Skipped), fault.New(fault.Invalid, "a restore needs one volume"))
	}
	v := &m.Volumes[0]
	v.Origin = "" // the raw stream of a clone would change the key of its origin
	delete(v.Properties, volume.PropVanished)
	r := c.newRound(parent, m)
	r.IsRestore = true
	checkFree := func(_ context.Context, l listing) (bool, error) {
		if l.volumes[v.UUID] != nil || l.Find(v.Name) != nil {
			return false, fault.New(fault.Exists, "the active copy already has the volume %s: run `tarn pool sync` there", v.Name)
		}
		return false, nil
	}
	dropEarlier := func(ctx context.Context, l listing) (bool, error) {
		if e := l.partials[v.UUID]; e != nil {
			return true, c.destroy(ctx, e)
		}
		return false, nil
	}
	l, err := c.apply(ctx, checkFree, c.createContainers, dropEarlier)
	if err != nil {
		return nil, err
	}
	if err := r.plan(ctx, l); err != nil {
		return nil, err
	}
	bytes := v.Dataset(c.Parent).Bytes("refreservation") // a thick volume reserves its size beside its snapshots
	for _, s := range r.pending[v.UUID] {
		bytes += s.bytes
	}
	return r, c.CheckRoom(ctx, bytes)
}

// CommitRestore ends a round of PrepareRestore. The rename comes last, because the controller can then use the volume.
func (r *Round) CommitRestore(ctx context.Context) (manifest.Outcome, error) {
	outcome := manifest.Outcome{Newest: map[string]string{}, Problems: r.problems}
	l, err := r.list(ctx)
	v := r.Manifest.Volumes[0]
	e := l.partials[v.UUID]
	if err != nil || e == nil {
		return outcome, err
	}
	if len(r.intact()) == 0 {
		return outcome, r.destroy(ctx, e)
	}
	if _, err := r.updateSnapshots(ctx, v, e); err != nil {
		return outcome, err
	}
	if _, err := r.setProperties(ctx, e.Dataset, propertiesFor(v, e.Dataset)); err != nil {
		return outcome, err
	}
	pool, err := r.ZFS.PoolProperties(ctx, r.Parent)
	if err == nil {
		err = r.unparkVolume(ctx, e, pool["altroot"])
	}
	if err != nil {
		return outcome, err
	}
	outcome.Newest[v.UUID] = commonBase(v, e.Snapshots)
	return outcome, r.ZFS.Rename(ctx, e.Name, r.child(v.Name))
}
