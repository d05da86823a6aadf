package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// Volumes lists the volumes with their copies, sorted by ID.
func (f *Fleet) Volumes(ctx context.Context) ([]api.Volume, error) {
	list, err := listPools(ctx, f, api.ListVolumes, f.Pools...)
	slices.SortFunc(list, func(a, b api.Volume) int { return cmp.Compare(a.ID, b.ID) })
	return list, err
}

// Snapshots is like snapshot.Store.Inventory for all hosts.
func (f *Fleet) Snapshots(ctx context.Context) ([]report.SnapshotEntry, error) {
	list, err := listPools(ctx, f, api.ListSnapshots, f.Pools...)
	slices.SortStableFunc(list, func(a, b report.SnapshotEntry) int { return cmp.Compare(a.Volume, b.Volume) })
	return list, err
}

// ListRecoverable is like orphan.Finder.ListRecoverable for all hosts.
func (f *Fleet) ListRecoverable(ctx context.Context) (volumes []record.Recoverable, skipped []orphan.Skipped, _ error) {
	pools, err := listPools(ctx, f, api.ListRecoverable, f.Pools...)
	for _, p := range pools {
		volumes, skipped = append(volumes, p.Volumes...), append(skipped, p.Skipped...)
	}
	slices.SortFunc(volumes, func(a, b record.Recoverable) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(skipped, func(a, b orphan.Skipped) int { return cmp.Compare(a.Dataset, b.Dataset) })
	return volumes, skipped, err
}

// planRollback accepts any name of a volume.
func (f *Fleet) planRollback(ctx context.Context, t rollback.Target) (_ rollback.Proposal, err error) {
	if t.VolumeID, err = f.FindVolume(ctx, t.VolumeID); err != nil {
		return rollback.Proposal{}, err
	}
	return callFor(ctx, f, t.VolumeID, api.PlanRollback, t)
}

// applyRollback takes a request from the plan.
func (f *Fleet) applyRollback(ctx context.Context, r rollback.Request) (rollback.Plan, error) {
	plan, err := callFor(ctx, f, r.VolumeID, api.ApplyRollback, r)
	if err != nil && (ctx.Err() != nil || fault.Kind(err) == fault.Unavailable) {
		err = fmt.Errorf("%w: a rollback that has begun continues on the host; see its log", err)
	}
	return plan, err
}

// clone makes a volume from a scheduled snapshot, on the host of its source.
func (f *Fleet) clone(ctx context.Context, r provision.CloneRequest) (cloned provision.Cloned, _ error) {
	err := f.withState(ctx, r.Volume, r.Snapshot, func(passed, id string) (err error) {
		part := r
		part.Volume = passed
		cloned, err = callFor(ctx, f, id, api.Clone, part)
		return err
	})
	return cloned, err
}

// protect is like provision.Provisioner.Protect. It changes nothing unless each reachable host accepts the request.
func (f *Fleet) protect(ctx context.Context, r provision.ProtectRequest, done func(report.Protection)) error {
	x := f.readIndex(ctx, f.Pools...)
	named := map[*Host][]string{}
	for _, name := range r.Volumes {
		id, err := x.find(name)
		if err != nil {
			return err
		}
		h, err := f.hostOf(id)
		if err != nil {
			return err
		}
		named[h] = append(named[h], id)
	}
	send := func(h *Host, onlyCheck bool) error {
		own := r
		own.Volumes, own.ExceptPools, own.OnlyCheck = named[h], h.idlePools(), onlyCheck
		_, err := call(ctx, h, api.Protect, own, done)
		return err
	}
	var failures error
	if len(r.Volumes) == 0 {
		failures = x.unread
	}
	var selected []*Host
	for _, h := range f.Hosts {
		if h.Err != nil || len(r.Volumes) > 0 && len(named[h]) == 0 {
			continue
		}
		if err := send(h, true); err == nil {
			selected = append(selected, h)
		} else if len(r.Volumes) > 0 || fault.Kind(err) != fault.NotFound {
			return err
		}
	}
	if len(selected) == 0 {
		return cmp.Or(failures, fault.New(fault.NotFound, "no volume matches: see `tarn volumes`"))
	}
	for _, h := range selected {
		failures = errors.Join(failures, send(h, false))
	}
	return failures
}
