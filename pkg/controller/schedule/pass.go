package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// pass is one run over the due volumes of a pool.
type pass struct {
	Config
	pool *pool.Pool
	now  time.Time
	// failures has the first error of each dataset.
	failures map[string]error
	// blank has the disks that got no snapshot, because no node could mount one from before mkfs.
	blank map[string]bool
}

// run uses only the names of the due volumes, because their cached policies can be stale.
func (ps pass) run(ctx context.Context, due []*record.Volume) error {
	timeline, err := ps.ZFS.Timeline(ctx, ps.pool.Parent)
	if err != nil {
		return fmt.Errorf("cannot list the snapshots: %w", err)
	}
	all := groupTimeline(timeline)
	var volumes []*series
	for _, r := range due {
		if s := all[r.Dataset.Name]; !s.rule.IsZero() {
			volumes, ps.blank[s.Name] = append(volumes, &s), r.IsBlank(s.Bytes("logicalreferenced"))
		}
	}
	ps.take(ctx, timeline, slices.DeleteFunc(slices.Clone(volumes), func(s *series) bool { return ps.blank[s.Name] || !s.needsSnapshot(ps.now) }), remedy(all))
	// Only existing snapshots count, so a failure expires nothing. A shorter rule still frees a full pool.
	ps.expire(ctx, volumes)
	return nil
}

// take adds remedy to the failure of each snapshot for which the pool has no room.
func (ps pass) take(ctx context.Context, timeline []zfs.Dataset, volumes []*series, remedy string) {
	req, names := room.SnapshotRequest{Purpose: room.ForSchedule, Pool: ps.pool, Timeline: timeline}, make([]string, len(volumes))
	for i, s := range volumes {
		req.Datasets, names[i] = append(req.Datasets, s.Dataset), s.snapshotAt(ps.now)
	}
	var refusals map[string]error
	permit, err := ps.Room.AdmitSnapshots(ctx, req)
	if err == nil {
		refusals, err = permit.TakeEach(ctx, ps.ZFS, names)
	}
	for i, s := range volumes {
		if shortage := permit.Shortage(s.Name); shortage != nil {
			ps.failures[s.Name] = fmt.Errorf("a snapshot needs %s of free space in the pool: %s", volume.Size(shortage.WantedBytes()).Rounded(), remedy)
			continue
		}
		if failure := cmp.Or(err, refusals[names[i]]); failure != nil {
			ps.fail("take", names[i], failure)
			continue
		}
		s.times = append(s.times, ps.now)
		ps.Log.WithField("snapshot", names[i]).Debug("took scheduled snapshot")
	}
}

func (ps pass) expire(ctx context.Context, volumes []*series) {
	var names []string
	for _, s := range volumes {
		names = append(names, slices.DeleteFunc(s.expired(), ps.pool.IsPinned)...)
	}
	refusals, err := ps.ZFS.DestroyEach(ctx, names)
	for _, name := range names {
		failure := err
		if refusals[name] != nil {
			// A channel program cannot wait for clones and holds.
			failure = ps.ZFS.DestroyDeferred(ctx, name)
		}
		if errors.Is(failure, zfs.ErrBusy) {
			ps.Log.WithField("snapshot", name).Warn("keeping an expired snapshot that is in use until the next period")
		} else if failure != nil {
			ps.fail("destroy", name, failure)
		}
	}
}

// fail records the failure of a command, unless the volume or snapshot has been deleted since the listing.
func (ps pass) fail(verb, name string, err error) {
	if dataset, _, _ := zfs.CutSnapshot(name); !errors.Is(err, zfs.ErrNotExist) && !errors.Is(err, zfs.ErrNoParent) {
		ps.failures[dataset] = cmp.Or(ps.failures[dataset], fmt.Errorf("cannot %s a snapshot: %w", verb, err))
	}
}
