package reassign

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// destination describes a volume after its reassignment.
type destination struct {
	name       string
	owner      volume.Owner
	assignment record.Assignment
	params     class.Params
	caps       []string
	policy     class.Policy
	replaces   []string
	// choice is zero unless a claim takes the volume.
	choice record.Choice
}

// settings returns only user properties, which ZFS sets together.
func (d destination) settings(r *record.Volume) ([]zfs.Setting, error) {
	others := slices.DeleteFunc(slices.Clone(d.replaces), func(uuid string) bool { return uuid == r.UUID })
	marks, err1 := record.VolumeSettings(d.name, r.UUID, d.params, d.caps, r.CreatedBytes)
	restored := record.ReadRestored(r.Dataset)
	restored.Use = r.Use(time.Now()) // the reassignment ends the publications, which show a use
	if !d.assignment.IsWaiting {
		restored.Last = time.Now().UTC()
	}
	claim, err2 := record.ClaimSettings(d.owner, d.assignment, restored.Replacing(others...))
	policy, err3 := r.ChangedPolicy(d.policy, time.Now())
	identity, err4 := record.NewIdentity(r.Dataset, volume.NewUUID())
	choice, err5 := d.choiceOf(r).Settings()
	return slices.Concat(marks, claim, policy, identity, choice), errors.Join(err1, err2, err3, err4, err5)
}

// choiceOf keeps the cluster that an earlier version's volume implies, because a recovery changes its assignment.
func (d destination) choiceOf(r *record.Volume) record.Choice {
	if d.choice.Number > 0 {
		return d.choice
	}
	return r.Choice()
}

// withLocked calls change if the candidate is still what the caller has seen, and the ID to is free.
func (g *Registry) withLocked(ctx context.Context, what string, c Candidate, to volume.ID, change func(context.Context, *pool.Pool, *record.Volume) error) error {
	p, err := g.open(ctx, to.Pool)
	if err != nil {
		return err
	}
	spec := lockOf(what, p.Name, c.Owner)
	if c.Place == record.InTrash {
		spec.Keys = append(spec.Keys, trash.LockKey(p))
	}
	return g.pools.Change(spec, c.ID(), to).Do(ctx, func(ctx context.Context) error {
		d, err := g.zfs.Get(ctx, c.Dataset)
		if err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return pool.WrapParentError(p, err, "read %s", c.Dataset)
		}
		r, now := parse(p, d)
		isSameVolume := r != nil && now.UUID == c.UUID
		hasSameClaim := now.Owner == c.Owner && now.Assignment.Cluster == c.Assignment.Cluster
		if !isSameVolume || !hasSameClaim {
			return changedError(c.Owner)
		}
		if err := cmp.Or(r.Err, r.PolicyErr, g.pools.CheckUniqueUUID(ctx, r)); err != nil {
			return err
		}
		if _, err := g.zfs.Lookup(ctx, p.Dataset(to.Component)); !errors.Is(err, zfs.ErrNotExist) {
			return cmp.Or(pool.WrapError(err, "read volume %s", to), fault.New(fault.Aborted, "dataset %s exists: retry, or rename it if it is no volume", p.Dataset(to.Component)))
		}
		return change(ctx, p, r)
	})
}

// reassign ends all access to a live volume, and gives it a new ID and identity.
func (g *Registry) reassign(ctx context.Context, p *pool.Pool, r *record.Volume, to destination) error {
	list, err := to.settings(r)
	if err != nil {
		return err
	}
	if err := g.publisher.Revoke(ctx, p, r); err != nil {
		return err
	}
	if err := p.InterruptJobs(ctx, r.ID, "a rebind"); err != nil {
		return err
	}
	if err := g.keepSnapshotIDs(ctx, p, r); err != nil {
		return err
	}
	return g.destroyer.RemoveDataset(ctx, p, r, func(ctx context.Context, p *pool.Pool, r *record.Volume) error {
		if err := g.zfs.SetAll(ctx, r.Dataset.Name, list); err != nil {
			return pool.WrapError(err, "record the new claim of volume %s", r.ID)
		}
		return g.rename(ctx, p, r, to)
	})
}

func (g *Registry) rename(ctx context.Context, p *pool.Pool, r *record.Volume, to destination) error {
	id := volume.ID{Pool: p.Name, Component: volume.NameComponent(to.name)}
	dataset, claim := p.Dataset(id.Component), index.Claim{Owner: to.owner, Assignment: to.assignment}
	if id != r.ID {
		err := pool.RetryBusy(ctx, r.ID, func() error { return g.zfs.Rename(ctx, r.Dataset.Name, dataset) })
		if err != nil && (errors.Is(err, zfs.ErrExists) || !g.pools.DatasetExists(ctx, dataset)) {
			p.Index.SetClaim(dataset, claim) // a killed command can still take effect
			return pool.WrapError(err, "rename volume %s to %s", r.ID, id)
		}
	}
	p.Index.RenameVolume(r, dataset, claim)
	g.pools.Log(id).WithFields(logrus.Fields{"former": r.ID.String(), "owner": to.owner.String(), "from": to.assignment.From}).Info("reassigned volume")
	return nil
}

// keepSnapshotIDs keeps the VolumeSnapshots of the earlier claim valid.
func (g *Registry) keepSnapshotIDs(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	for _, id := range p.Index.SnapshotsOf(r.Dataset.Name) {
		d, err := g.zfs.Lookup(ctx, r.Dataset.Name+"@"+id.Component)
		if _, isKept := d.Own(volume.PropVolume); err == nil && !isKept {
			err = g.zfs.Set(ctx, d.Name, zfs.Setting{Name: volume.PropVolume, Value: id.Volume.Component})
		}
		if err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return pool.WrapError(err, "record the ID of snapshot %s", id)
		}
	}
	return nil
}

// Recover takes a volume from a lost cluster, turns on its rebind, and returns its new ID. A volume in the trash keeps
// its ID, because no call can reach it there.
func (g *Registry) Recover(ctx context.Context, c Candidate, cluster string) (string, error) {
	id := volume.ID{Pool: c.ID().Pool, Component: "recovered-" + volume.NewUUID()[:16]}
	if c.Place == record.InTrash {
		return c.Volume, g.withLocked(ctx, "recover", c, id, func(ctx context.Context, p *pool.Pool, r *record.Volume) error {
			list, err := record.Assignment{Cluster: cluster, Former: cluster, First: r.Assignment().FirstFor(cluster), From: c.Place, Time: c.Time, IsWaiting: true, Turn: r.Assignment().Turn}.Settings()
			choice, choiceErr := destination{}.choiceOf(r).Settings()
			if err = cmp.Or(err, choiceErr); err == nil {
				err = g.zfs.SetAll(ctx, r.Dataset.Name, append(list, choice...))
			}
			return pool.WrapParentError(p, err, "record the cluster of volume %s", r.ID)
		})
	}
	return id.String(), g.withLocked(ctx, "recover", c, id, func(ctx context.Context, p *pool.Pool, r *record.Volume) error {
		to := destination{name: id.Component, owner: c.Owner, assignment: c.AssignmentFor(cluster, id.Component), params: r.Params, caps: r.Request.Capabilities, policy: r.Policy}
		to.owner.Volume, to.assignment.IsWaiting, to.policy.Rebind = id.Component, true, true
		// A full pool must not prevent a recovery. An eviction tries this step again.
		if err := g.bin.PrepareFor(ctx, p, to.policy); err != nil && !errors.Is(err, zfs.ErrNoSpace) {
			return err
		}
		return g.reassign(ctx, p, r, to)
	})
}
