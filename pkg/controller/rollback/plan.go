package rollback

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Target holds the arguments of Plan.
type Target struct {
	VolumeID string `json:"volume"`
	// Snapshot is a snapshot's ID, its short or full name in ZFS, or its VolumeSnapshot.
	Snapshot string `json:"snapshot"`
}

// Plan describes a rollback. Its JSON fields must stay compatible.
type Plan struct {
	Owner  volume.Owner `json:"owner"`
	Volume string       `json:"volume"`
	UUID   string       `json:"uuid"`
	// Snapshot is the state to which the volume returns.
	Snapshot report.SnapshotEntry `json:"snapshot"`
	// WrittenBytes is the data that was written after the snapshot and is still in the volume.
	WrittenBytes int64 `json:"writtenBytes"`
	// Newer lists the later snapshots and bookmarks, oldest first. The rollback destroys all of them.
	Newer []Newer `json:"newer"`
	// Refusals lists the reasons why the rollback is impossible, each with its remedy.
	Refusals []string `json:"refusals"`
	Warnings []string `json:"warnings"`
}

// Newer is a snapshot or bookmark that is newer than the target of a rollback.
type Newer struct {
	report.SnapshotEntry
	// Obstacle is the reason why a rollback must not destroy it, or "".
	Obstacle string `json:"obstacle,omitempty"`
}

// Proposal is the result of Reverter.Plan.
type Proposal struct {
	Plan Plan `json:"plan"`
	// Source describes the volume for a claim that restores the snapshot instead. Its capacity is the
	// claimed size. It is nil if the volume is ephemeral or its record is incomplete.
	Source *record.Recoverable `json:"source,omitempty"`
}

// IsObstructed reports whether a newer snapshot must be kept.
func (p Plan) IsObstructed() bool {
	return slices.ContainsFunc(p.Newer, func(n Newer) bool { return n.Obstacle != "" })
}

// Check returns fault.Precondition if the plan must not be applied. destroyNewer allows it to destroy
// scheduled snapshots, those of rebinds, and the snapshots and bookmarks of other tools.
func (p Plan) Check(destroyNewer bool) error {
	reasons := slices.Clone(p.Refusals)
	var lost []string
	for _, n := range p.Newer {
		if slices.Contains([]string{report.KindScheduled, report.KindRebind, report.KindManual, report.KindForeign, report.KindBookmark}, n.Kind) {
			lost = append(lost, n.Name)
		}
	}
	if len(lost) > 0 && !destroyNewer && !p.IsObstructed() {
		reasons = append(reasons, fmt.Sprintf("the schedule, rebinds or other tools have newer snapshots or bookmarks (%s): pass --destroy-newer to destroy them", volume.ShortList(lost)))
	}
	if len(reasons) == 0 {
		return nil
	}
	return fault.New(fault.Precondition, "cannot roll back volume %s: %s", p.Volume, strings.Join(reasons, "; "))
}

// Plan reports what a rollback would do, and leaves the volume unchanged. A rollback that is
// impossible still has a plan; see Plan.Check.
func (rv *Reverter) Plan(ctx context.Context, t Target) (Proposal, error) {
	id, err := rv.pools.ParseVolumeID(t.VolumeID)
	if err != nil {
		return Proposal{}, err
	}
	return op.Get(ctx, rv.pools.Change(op.Spec{What: "plan rollback"}, id), func(ctx context.Context) (Proposal, error) {
		s, err := rv.inspect(ctx, id, t.Snapshot)
		if err != nil {
			return Proposal{}, err
		}
		proposal := Proposal{Plan: s.plan}
		if source, why := s.volume.Recoverable(); why == "" {
			source.CapacityBytes = s.volume.ClaimedBytes()
			proposal.Source = &source
		}
		return proposal, nil
	})
}

// state is a volume and the target of its rollback, as read under the volume's lock.
type state struct {
	pool   *pool.Pool
	volume *record.Volume
	target zfs.Dataset
	plan   Plan
}

// shrinks reports whether ZFS will give the volume a smaller size.
func (s state) shrinks() bool {
	return s.volume.DatasetKind() == volume.Disk && s.target.Bytes("volsize") < s.volume.SizeBytes
}

func (rv *Reverter) inspect(ctx context.Context, id volume.ID, name string) (s state, err error) {
	if s.pool, s.volume, err = rv.pools.Load(ctx, id, pool.AllProperties); err != nil {
		return s, err
	}
	of := s.volume.Dataset
	history, entries, err := rv.history(ctx, s.pool, s.volume)
	if err != nil {
		return s, err
	}
	at, err := report.FindSnapshot(id, entries, name)
	if err != nil {
		return s, err
	}
	s.target = history[at]
	s.plan = Plan{Owner: record.ReadOwner(of), Volume: id.String(), UUID: s.volume.UUID, Snapshot: entries[at], Newer: []Newer{}, Warnings: []string{}}
	for i, d := range history {
		if d.Bytes("createtxg") > s.target.Bytes("createtxg") {
			s.plan.Newer = append(s.plan.Newer, Newer{entries[i], obstacleOf(s.pool.Layout, entries[i])})
		}
	}
	if group := entries[at].Group; group != "" {
		s.plan.Warnings = append(s.plan.Warnings, fmt.Sprintf("the snapshot belongs to group %s, whose other volumes are not rolled back", volume.Printable(group)))
	}
	if s.plan.WrittenBytes, err = rv.cfg.ZFS.WrittenSince(ctx, s.target.Name); err != nil {
		return s, pool.WrapError(err, "measure the changes since %s", s.target.Name)
	}
	s.plan.Refusals, err = rv.refusals(ctx, s)
	return s, err
}

// history returns the snapshots and bookmarks of a volume, oldest first, and an entry for each.
func (rv *Reverter) history(ctx context.Context, p *pool.Pool, v *record.Volume) ([]zfs.Dataset, []report.SnapshotEntry, error) {
	of := v.Dataset
	history, err := rv.cfg.ZFS.History(ctx, of.Name)
	if err != nil {
		return nil, nil, pool.WrapError(err, "list the snapshots of volume %s", v.ID)
	}
	history = slices.DeleteFunc(history, func(d zfs.Dataset) bool {
		return !strings.HasPrefix(d.Name, of.Name+"@") && !strings.HasPrefix(d.Name, of.Name+"#")
	})
	entries := make([]report.SnapshotEntry, len(history))
	for i, d := range history {
		entries[i] = snapshot.EntryOf(p.Layout, of, d)
	}
	return history, entries, nil
}

// obstacleOf returns the reason why a rollback must not destroy a snapshot, or "". A hidden snapshot
// without clones and holds is a leftover that the next sweep would destroy anyway.
func obstacleOf(l record.Layout, e report.SnapshotEntry) string {
	var reasons []string
	switch {
	case e.Group != "":
		reasons = append(reasons, "belongs to group snapshot "+volume.Printable(e.Group))
	case e.Kind == report.KindTarn:
		reasons = append(reasons, "is a VolumeSnapshot")
	case e.Kind == report.KindCopy:
		reasons = append(reasons, "is the source of an unfinished copy")
	}
	for _, clone := range e.Clones {
		if _, isScratch := l.ScratchID(clone); isScratch {
			continue // it ends with its backup, or else in destroyBackupClones
		}
		if id, ok := l.VolumeOf(clone); ok {
			clone = id.String() + " (deleted; see `tarn trash list` and `tarn orphans`)"
		}
		reasons = append(reasons, "has the clone "+clone)
	}
	if e.Holds > 0 {
		reasons = append(reasons, "has a hold; see `zfs holds "+e.Dataset+"`")
	}
	return strings.Join(reasons, ", ")
}
