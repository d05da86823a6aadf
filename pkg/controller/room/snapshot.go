package room

import (
	"context"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Purpose is the reason for a snapshot that Tarn takes by itself. It decides how much free space must remain.
type Purpose int

// Only a schedule and a savepoint can be refused the snapshot of a thin volume, which takes no space at first.
const (
	// ForSchedule leaves the headroom, so that the snapshots never evict the trash.
	ForSchedule Purpose = iota
	// ForSavepoint leaves the floor. The snapshot of a thick volume leaves the headroom and SnapshotRequest.LaterBytes.
	ForSavepoint
	// ForImport leaves the headroom, or three quarters of the free space. Its dataset can be outside all pools.
	ForImport
	// ForBackup leaves half of the headroom, or three quarters of the free space.
	ForBackup
	// ForStandby leaves twice the floor, or three quarters of the free space.
	ForStandby
	// ForRescue takes all that ZFS allows, because a migration is the way out of a full pool, and because the standby
	// may have the only copy of a volume.
	ForRescue
)

// SnapshotBytes returns the space that a new snapshot takes from the pool. A thick volume must
// reserve the data that it starts to share a second time (dsl_dataset_snapshot_reserve_space).
func SnapshotBytes(d zfs.Dataset) int64 {
	return max(0, d.Bytes("refreservation")-d.Bytes("usedbyrefreservation"))
}

// SnapshotRequest holds the arguments of AdmitSnapshots.
type SnapshotRequest struct {
	Purpose Purpose
	// Pool is nil for ForImport.
	Pool *pool.Pool
	// Datasets get the space in their order. They need only their names and their refreservation.
	Datasets []zfs.Dataset
	// Timeline belongs to ForSchedule, which runs no command. It is the result of zfs.Client.Timeline with Datasets.
	Timeline []zfs.Dataset
	// LaterBytes is the space that must remain for reservations that follow a savepoint.
	LaterBytes int64
}

// Shortage is the reason for a refused snapshot. It wraps zfs.ErrNoSpace.
type Shortage struct {
	// NeededBytes is the space that the snapshot takes, and SpareBytes is the most that it may take.
	NeededBytes, SpareBytes int64
	// FreeBytes is the pool's free space.
	FreeBytes int64
}

// WantedBytes returns the free space that the snapshot needs, if its Purpose leaves a fixed level.
func (s *Shortage) WantedBytes() int64 { return s.FreeBytes + s.NeededBytes - s.SpareBytes }

func (s *Shortage) Error() string {
	return fmt.Sprintf("the snapshot needs %s, but the pool can spare only %s", rounded(s.NeededBytes), rounded(s.SpareBytes))
}

func (s *Shortage) Unwrap() error { return zfs.ErrNoSpace }

// Permit allows one snapshot of each dataset that AdmitSnapshots has accepted.
type Permit struct {
	// shortages is keyed by dataset, and has nil for an accepted one.
	shortages map[string]*Shortage
}

// AdmitSnapshots decides which datasets can get a snapshot. It changes nothing.
func (g *Guard) AdmitSnapshots(ctx context.Context, req SnapshotRequest) (Permit, error) {
	permit := Permit{map[string]*Shortage{}}
	var left *Shortage
	for _, d := range req.Datasets {
		permit.shortages[d.Name] = nil
		needed, err := g.neededBytes(ctx, req, d)
		if err != nil {
			return Permit{}, err
		}
		if needed == 0 && req.Purpose != ForSchedule && req.Purpose != ForSavepoint {
			continue
		}
		if left == nil {
			left = &Shortage{}
			if left.FreeBytes, left.SpareBytes, err = g.spareFor(ctx, req, d.Name, needed); err != nil {
				return Permit{}, err
			}
		}
		if needed > left.SpareBytes {
			permit.shortages[d.Name] = &Shortage{needed, left.SpareBytes, left.FreeBytes}
		} else {
			left.FreeBytes, left.SpareBytes = left.FreeBytes-needed, left.SpareBytes-needed
		}
	}
	return permit, nil
}

// neededBytes reads a thick dataset again, because each write changes its needs.
func (g *Guard) neededBytes(ctx context.Context, req SnapshotRequest, d zfs.Dataset) (int64, error) {
	reserved := d.Bytes("refreservation")
	if reserved == 0 || req.Timeline != nil {
		return SnapshotBytes(d), nil
	}
	now, err := g.spaceOf(ctx, d.Name)
	if isMissing(err) {
		return 0, nil
	}
	return max(0, reserved-now.UsedByRefreservationBytes), pool.WrapError(err, "read the space of %s", d.Name)
}

// spareFor returns the free space, and the part that the snapshots of a request may take. The first of them that
// matters is that of dataset, and takes neededBytes.
func (g *Guard) spareFor(ctx context.Context, req SnapshotRequest, dataset string, neededBytes int64) (free, spare int64, err error) {
	var s Space
	switch p := req.Pool; req.Purpose {
	case ForSchedule:
		s = spaceIn(p, req.Timeline)
		spare = s.available - s.headroom()
	case ForSavepoint:
		s, err = g.Measure(ctx, p)
		spare = s.expected() - s.floor()
		if neededBytes > 0 {
			spare = s.expected() - s.headroom() - req.LaterBytes
		}
	case ForImport:
		s, err = g.readBelow(ctx, path.Dir(dataset))
		spare = max(s.available-s.headroom(), s.available/4)
	case ForBackup:
		s, err = g.readSpace(ctx, p, p.Parent)
		spare = g.snapshotAllowance(p, s, 0)
	case ForStandby:
		s, err = g.readParent(ctx, p)
		spare = max(s.available-s.bottom(), g.leastAllowance(p, s, 0))
	case ForRescue:
		spare = math.MaxInt64
	}
	return s.expected(), spare, err
}

// snapshotAllowance has no bottom, because the volumes of a full pool still need their backups.
func (g *Guard) snapshotAllowance(p *pool.Pool, s Space, heldBytes int64) int64 {
	return max(s.allowance(heldBytes), g.leastAllowance(p, s, heldBytes))
}

// leastAllowance returns the quarter of the free space that snapshots get even in a crowded pool. It only keeps
// them from taking the pool to the level at which the trash evicts a volume with rebind or its snapshot.
func (g *Guard) leastAllowance(p *pool.Pool, s Space, heldBytes int64) int64 {
	free := s.available + heldBytes
	if free > s.floor() && (g.trash.NeedsFloor(p) || slices.ContainsFunc(g.sharing(p.Parent), g.hasTrash)) {
		free -= s.floor()
	}
	return free / 4
}

// Shortage returns the reason why a dataset is refused, or nil.
func (p Permit) Shortage(dataset string) *Shortage { return p.shortages[dataset] }

func (p Permit) check(snapshot string) error {
	dataset, _, _ := zfs.CutSnapshot(snapshot)
	shortage, isKnown := p.shortages[dataset]
	switch {
	case !isKnown:
		return fmt.Errorf("cannot take the snapshot %s: its space was not requested", snapshot)
	case shortage != nil:
		return shortage
	}
	return nil
}

// Snapshotter takes snapshots. Package zfs documents the method.
type Snapshotter interface {
	SnapshotEach(ctx context.Context, snapshots []string) (map[string]error, error)
}

// TakeEach takes the accepted snapshots at one instant. It returns the failures by name, with a *Shortage for each
// refused snapshot.
func (p Permit) TakeEach(ctx context.Context, z Snapshotter, snapshots []string) (map[string]error, error) {
	failures := map[string]error{}
	var accepted []string
	for _, name := range snapshots {
		if refusal := p.check(name); refusal != nil {
			failures[name] = refusal
		} else {
			accepted = append(accepted, name)
		}
	}
	if len(accepted) == 0 {
		return failures, nil
	}
	others, err := z.SnapshotEach(ctx, accepted)
	maps.Copy(failures, others)
	return failures, err
}

// SingleSnapshotter takes a snapshot. Package zfs documents the method.
type SingleSnapshotter interface {
	Snapshot(ctx context.Context, s zfs.SnapshotSpec) error
}

// Take takes one snapshot, or returns a *Shortage.
func (p Permit) Take(ctx context.Context, z SingleSnapshotter, snapshot string) error {
	if err := p.check(snapshot); err != nil {
		return err
	}
	return z.Snapshot(ctx, zfs.SnapshotSpec{Names: []string{snapshot}})
}
