package api

import (
	"context"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

func (h Host) handleVolumes(on *admin.Server) {
	v, pools := h.Volumes, h.Volumes.Pools()
	handleList(on, pools, ListNames, h.names)
	handleList(on, pools, ListVolumes, h.volumes)
	handleList(on, pools, ListSnapshots, v.Snapshots().PoolInventory)
	handleList(on, pools, ListPoolTrash, v.Trash().ListPool)
	handleList(on, pools, ListRecoverable, func(ctx context.Context, p *pool.Pool) ([]Recoverables, error) {
		volumes, skipped, err := v.NewFinder(nil).ListRecoverableIn(ctx, p)
		return []Recoverables{{volumes, skipped}}, err
	})
	FindVolume.Answer(on, pools.FindVolume)
	ListTrash.Answer(on, func(ctx context.Context, _ admin.None) (trash.Contents, error) { return v.Trash().List(ctx), nil })
	Clone.Answer(on, v.Provisioner().CloneScheduled)
	TakeSnapshots.Answer(on, v.Trash().TakeManual)
	RestoreTrashed.Answer(on, v.Trash().Restore)
	DiscardTrashed.Answer(on, func(ctx context.Context, e report.TrashEntry) (admin.None, error) {
		return admin.None{}, v.Trash().Discard(ctx, e)
	})
	Protect.Handle(on, func(ctx context.Context, r provision.ProtectRequest, done func(report.Protection)) (admin.None, error) {
		return admin.None{}, v.Provisioner().Protect(ctx, r, done)
	})
	ForceUnpublish.Answer(on, func(ctx context.Context, p Publication) (admin.None, error) {
		return admin.None{}, v.Publisher().ForceUnpublish(ctx, p.VolumeID, p.NodeID)
	})
	ManageKeys.Handle(on, v.Keys().Manage)
	MoveKeys.Handle(on, v.Keys().Manage)
	GetService.Answer(on, func(ctx context.Context, zpool string) (move.Service, error) {
		return v.Mover().Service(ctx, zpool, v.Reconciler().Last())
	})
}

func (h Host) handleRollback(on *admin.Server) {
	reverter := h.Reverter
	if reverter == nil {
		reverter = h.Volumes.Reverter()
	}
	PlanRollback.Answer(on, func(ctx context.Context, t rollback.Target) (_ rollback.Proposal, err error) {
		if t.VolumeID, err = h.Volumes.Pools().FindVolume(ctx, t.VolumeID); err != nil {
			return rollback.Proposal{}, err
		}
		return reverter.Plan(ctx, t)
	})
	ApplyRollback.Answer(on, reverter.Apply)
}

func handleList[Row any](on *admin.Server, pools *pool.Set, m PoolList[Row], list func(context.Context, *pool.Pool) ([]Row, error)) {
	m.Answer(on, func(ctx context.Context, name string) ([]Row, error) {
		p, err := pools.Usable(name)
		if err != nil {
			return nil, err
		}
		return list(ctx, p)
	})
}

func (h Host) names(ctx context.Context, p *pool.Pool) (list []Names, _ error) {
	records, err := op.Get(ctx, h.Volumes.Pools().Read("list", p.Name), p.ListVolumes)
	for _, r := range records {
		list = append(list, Names{
			ID: r.ID.String(), UUID: r.UUID, Dataset: r.Dataset.Name, Owner: record.ReadOwner(r.Dataset),
			NeedsBackups: r.Policy.Backup != "" || r.PolicyErr != nil, Target: r.Policy.Backup, isUnused: r.Use(time.Now()).IsUnused,
			Succeeds: succeededBy(r),
		})
	}
	return list, err
}

// succeededBy returns "" for a copy beside its original, and for a volume that lacks some of the backup's files.
func succeededBy(r *record.Volume) string {
	restored := record.ReadRestored(r.Dataset)
	isReplacement := r.HasReplaced()
	isBeside := strings.HasPrefix(r.ID.Component, catalog.CopyPrefix) && !isReplacement
	if restored.Backup == "" || len(restored.Predecessors) == 0 || isBeside || r.MissingFiles() != "" {
		return ""
	}
	return restored.Predecessors[0]
}

func (h Host) volumes(ctx context.Context, p *pool.Pool) (list []Volume, _ error) {
	standby := h.standbyOf(p)
	entries, err := h.Volumes.Observer().PoolInventory(ctx, p.Name)
	if err != nil {
		return nil, err
	}
	snapshots, err := h.Volumes.Snapshots().PoolInventory(ctx, p)
	if err != nil {
		return nil, err
	}
	byVolume := map[string][]report.SnapshotEntry{}
	for _, s := range snapshots {
		if !s.VolumeDeleted {
			byVolume[s.Volume] = append(byVolume[s.Volume], s)
		}
	}
	for _, e := range entries {
		list = append(list, withCopies(e, byVolume[e.ID], standby))
	}
	return list, nil
}

// standbyOf returns the zero value unless this host sends the pool to another.
func (h Host) standbyOf(p *pool.Pool) (none report.Replica) {
	if h.Replicas == nil {
		return none
	}
	for _, r := range h.Replicas.Status() {
		if r.Pool == p.Name && r.Role == report.RoleActive && r.Host != "" {
			return r
		}
	}
	return none
}

// snapshotDelay is how long after the recorded time of a round ZFS may take its snapshots.
const snapshotDelay = 20 * time.Second

// withCopies takes the snapshots of a volume, oldest first.
func withCopies(e report.Entry, snapshots []report.SnapshotEntry, standby report.Replica) Volume {
	v := Volume{Entry: e, Schedule: e.Schedule, StandbyHost: standby.Host}
	for _, s := range snapshots {
		if s.IsRestorable() {
			v.RestorableSnapshots, v.LastSnapshot = v.RestorableSnapshots+1, &s
		}
		// The snapshot of a later round proves nothing, because a volume's first transfer can take days.
		if s.Kind == report.KindRound && e.Created.Before(standby.Synced) && s.Created.Before(standby.Synced.Add(snapshotDelay)) {
			v.StandbyTime = standby.Synced
		}
	}
	return v
}
