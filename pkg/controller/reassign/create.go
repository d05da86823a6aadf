package reassign

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// WantsRebind reports whether a request has the parameter rebind.
func WantsRebind(req provision.CreateRequest) bool {
	return class.PolicyChangeOf(req.Parameters, req.Mutable)[class.ParamRebind] == "true"
}

// Create carries out an order that needs no backup.
func (g *Registry) Create(ctx context.Context, req provision.CreateRequest, order Order) (volume.Volume, error) {
	req.Assignment, req.Restored = record.Assignment{Cluster: order.Cluster, Turn: order.Turn}, record.Restored{}.Replacing(order.Replaces...)
	req.Restored.Last = time.Now().UTC()
	if order.IsChecked {
		req.Choice = order.choice().Following("", record.Choice{}, 0)
	}
	if !WantsRebind(req) || req.Source != (volume.Source{}) {
		return g.provisioner.Create(ctx, req)
	}
	w, err := g.Parse(req)
	if err != nil {
		return volume.Volume{}, err
	}
	c := order.Take
	isOwnEmptyVolume := c != nil && c.IsNamed(req.Name) && c.Assignment.From == ""
	switch {
	case !order.IsChecked:
		return volume.Volume{}, fault.New(fault.Precondition, "parameter rebind needs the Kubernetes API: run Tarn in a cluster")
	case c == nil || isOwnEmptyVolume:
		return g.createEmpty(ctx, w, order)
	}
	v, err := g.rebind(ctx, w, order)
	return v, fault.Pending(err) // the volume may have its new name
}

func (g *Registry) createEmpty(ctx context.Context, w Wish, order Order) (volume.Volume, error) {
	p, err := g.open(ctx, w.Pool())
	if err != nil {
		return volume.Volume{}, err
	}
	return op.Get(ctx, g.pools.Operation(p.Name, lockOf("CreateVolume", p.Name, w.Owner)), func(ctx context.Context) (volume.Volume, error) {
		found, err := g.find(ctx, p, w.Owner)
		switch {
		case err != nil, slices.ContainsFunc(found, func(c Candidate) bool { return c.IsNamed(w.Name) && c.Assignment.From == "" }):
		case order.Take != nil: // a later claim has the volume of this request
			err = changedError(w.Owner)
		default:
			err = order.CheckCovers(found)
		}
		if err != nil {
			return volume.Volume{}, fault.Pending(err)
		}
		return g.provisioner.Create(ctx, w.CreateRequest)
	})
}

func (g *Registry) rebind(ctx context.Context, w Wish, order Order) (volume.Volume, error) {
	c := *order.Take
	id := volume.ID{Pool: c.ID().Pool, Component: volume.NameComponent(w.Name)}
	if !c.IsNamed(w.Name) {
		err := g.withLocked(ctx, "rebind", c, id, func(ctx context.Context, p *pool.Pool, r *record.Volume) error {
			if nodes := r.Nodes(); len(nodes) > 0 {
				return fault.New(fault.Precondition, "the claim's earlier volume %s is still published: if nothing uses it, run `tarn unpublish %[1]s %s`", r.ID, nodes[0])
			}
			to, err := g.destinationFor(w, r, order)
			to.choice = order.choice().Following(r.UUID, r.Choice(), p.ImportState().Role.Generation)
			if c.Place == record.InTrash {
				g.bin.Hold(ctx, r) // an annotation can select a volume that Find does not hold
				if err == nil {
					err = g.leaveTrash(ctx, p, r)
				}
			}
			if equalsBackup := to.assignment.From == record.InBackup && record.ReadRestored(r.Dataset).IsUnused && !order.IsWritten; err == nil && !equalsBackup {
				err = g.save(ctx, p, r, id, w, to.params)
			}
			if err != nil {
				return err
			}
			return g.reassign(ctx, p, r, to)
		})
		if err != nil {
			return volume.Volume{}, err
		}
	}
	return g.adjust(ctx, id, w)
}

// save keeps the volume's state, because some operators wipe a volume that they expect to be empty.
func (g *Registry) save(ctx context.Context, p *pool.Pool, r *record.Volume, to volume.ID, w Wish, params class.Params) error {
	growth := max(0, params.Reservation(w.Size.RequiredBytes)-params.Reservation(r.SizeBytes))
	return g.bin.Save(ctx, p, r, trash.Rebind{To: to, Keep: params.KeepDeleted, GrowthBytes: growth})
}

func (g *Registry) leaveTrash(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if err := g.freeName(ctx, p, r); err != nil {
		return err
	}
	restored, err := g.bin.RestoreLocked(ctx, p, r)
	for _, warning := range restored.Warnings {
		g.pools.Log(r.ID).WithField("cause", warning).Warn("volume from the trash needs attention")
	}
	r.Dataset.Name = p.Dataset(r.ID.Component)
	return err
}

// freeName renames an unused copy that a restore has made under the ID of a volume in the trash. The caller of
// CreateVolume has checked that no PersistentVolume has that ID.
func (g *Registry) freeName(ctx context.Context, p *pool.Pool, deleted *record.Volume) error {
	d, err := g.zfs.Get(ctx, p.Dataset(deleted.ID.Component))
	if errors.Is(err, zfs.ErrNotExist) {
		return nil
	} else if err != nil {
		return pool.WrapError(err, "read volume %s", deleted.ID)
	}
	r, c := parse(p, d)
	if !c.Restored.IsUnused || !c.Owner.HasClaimOf(record.ReadOwner(deleted.Dataset)) {
		return nil
	}
	if err := cmp.Or(r.Err, r.PolicyErr); err != nil {
		return err
	}
	to := destination{name: "restored-" + volume.NewUUID()[:16], owner: c.Owner, assignment: c.Assignment, params: r.Params, caps: r.Request.Capabilities, policy: r.Policy}
	to.owner.Volume, to.assignment.Former = to.name, c.Assignment.Cluster
	return g.reassign(ctx, p, r, to)
}

// adjust gives a rebound volume the request's mutable parameters, and at least its size.
func (g *Registry) adjust(ctx context.Context, id volume.ID, w Wish) (volume.Volume, error) {
	v, err := op.Get(ctx, g.pools.ReadVolume("CreateVolume", id), func(ctx context.Context) (volume.Volume, error) {
		_, r, err := g.pools.Load(ctx, id, pool.OnlyUsable)
		if err != nil {
			return volume.Volume{}, err
		}
		return r.Describe(), nil
	})
	if mutable := class.WithoutSchedules(w.Mutable); err == nil && len(mutable) > 0 { // the reassignment has set those
		err = g.provisioner.Modify(ctx, v.ID, mutable)
	}
	if err == nil && v.CapacityBytes < w.Size.RequiredBytes {
		v.CapacityBytes, _, err = g.provisioner.Expand(ctx, provision.ExpandRequest{VolumeID: v.ID, Size: w.Size})
	}
	v.Source = volume.Source{} // that was the source of an earlier claim
	return v, err
}
