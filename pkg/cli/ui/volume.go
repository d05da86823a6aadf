package ui

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// maxCopies limits the listed snapshots, and the listed backups, of one volume.
const maxCopies = 200

type volumeView struct {
	dispatch.Description
	NewestSnapshots            []report.SnapshotEntry
	NewestBackups              []backup.Row
	MoreSnapshots, MoreBackups int
	AreSnapshotsKnown          bool
}

func (s Site) loadVolume(ctx context.Context, p *page) error {
	name := strings.TrimSpace(p.Query.Get("id"))
	if name == "" {
		return fault.New(fault.Invalid, "the URL names no volume: choose one from the list of volumes")
	}
	fleet, err := s.openFleet(ctx, p, "tarn volumes")
	if err != nil {
		return err
	}
	d, err := fleet.Describe(ctx, name)
	if d.ID == "" {
		return err
	}
	p.notice(err)
	if d.BackupsError != "" {
		p.notice(errors.New("cannot list all backups: " + d.BackupsError))
	}
	data := volumeView{Description: d}
	data.NewestBackups, data.MoreBackups = newest(d.Backups)
	p.Title = d.ID
	if d.Volume != nil {
		snapshots, unread := snapshotsOf(ctx, *fleet, d.ID)
		p.notice(unread)
		data.NewestSnapshots, data.MoreSnapshots = newest(snapshots)
		p.Title, data.AreSnapshotsKnown = cmp.Or(d.Volume.Owner.String(), d.ID), unread == nil
	}
	p.Data = data
	return nil
}

// snapshotsOf reads only the volume's pool, so that a hung pool elsewhere causes no delay.
func snapshotsOf(ctx context.Context, fleet dispatch.Fleet, id string) ([]report.SnapshotEntry, error) {
	pool, _, _ := strings.Cut(id, "/")
	fleet.Pools = []string{pool}
	all, err := fleet.Snapshots(ctx)
	return slices.DeleteFunc(all, func(e report.SnapshotEntry) bool { return e.Volume != id || e.VolumeDeleted || !e.IsRestorable() }), err
}

// newest returns the end of a list in reverse order.
func newest[Row any](oldestFirst []Row) (rows []Row, omitted int) {
	omitted = max(len(oldestFirst)-maxCopies, 0)
	rows = slices.Clone(oldestFirst[omitted:])
	slices.Reverse(rows)
	return rows, omitted
}
