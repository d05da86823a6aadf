package replace

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file has the checks that only the first plan needs.

// warnOfSnapshots warns that manual snapshots and those of other tools go to the trash with the present data.
func (s Service) warnOfSnapshots(ctx context.Context, jobs []*job) error {
	byDataset, isListed, exists := map[string][]string{}, map[string]bool{}, map[string]bool{}
	for _, j := range jobs {
		if !j.IsPending() {
			continue
		}
		if name := j.live.ID.Pool; !isListed[name] {
			list, err := s.Volumes.Snapshots().PoolInventory(ctx, s.Volumes.Pools().Find(name))
			if err != nil {
				return err
			}
			isListed[name] = true
			for _, e := range list {
				exists[e.Dataset] = true
				if dataset, _, _ := zfs.CutSnapshot(e.Dataset); e.Kind == report.KindForeign {
					byDataset[dataset] = append(byDataset[dataset], e.Name)
				}
			}
		}
		for _, point := range record.ReadSavepoints(j.live.Dataset).Kept {
			if point.Label != "" && exists[j.live.Dataset.Name+"@"+point.Name()] {
				j.Warnings = append(j.Warnings, fmt.Sprintf("the snapshot %s ends when the present data leaves the trash, even if that is before %s: "+
					"to keep its data, run `tarn clone %[3]s %[1]s`", point.Label, lineage.Stamp(point.Until), j.Volume))
			}
		}
		if names := byDataset[j.live.Dataset.Name]; len(names) > 0 {
			j.Warnings = append(j.Warnings, fmt.Sprintf("the snapshots of other tools (%s) go to the trash too: if such a tool copies the volume, "+
				"its copy keeps the present data and gets no updates, so let it start a new copy under another name", volume.ShortList(names)))
		}
	}
	return nil
}

func (s Service) checkSpace(ctx context.Context, req Request, jobs []*job) error {
	plan := &room.Plan{}
	for _, j := range jobs {
		if j.State == Ready {
			if err := s.checkCanKeep(ctx, j.live.ID.Pool); err != nil {
				return fmt.Errorf("cannot replace %s: %w", j.Label(), err)
			}
		}
		if j.State != Planned {
			continue
		}
		doubts := len(plan.Doubts)
		if err := s.makeCopy(ctx, j, req, plan, nil); err != nil {
			return j.copyError(err)
		}
		j.Warnings = append(j.Warnings, plan.Doubts[doubts:]...)
	}
	return nil
}

func (s Service) checkCanKeep(ctx context.Context, name string) error {
	pools := s.Volumes.Pools()
	return pools.Read("replace", name).Do(ctx, func(ctx context.Context) error { return s.Volumes.Room().CheckKeep(ctx, pools.Find(name), true) })
}

// copyError has the job's warnings, because a command prints no plan that has failed.
func (j *job) copyError(cause error) error {
	err := fmt.Errorf("cannot restore %s beside its present data: %w", j.Label(), cause)
	if fault.Kind(cause) == fault.Exhausted {
		err = fmt.Errorf("%w\ntwo ways need no room for a second volume, but both destroy what was written to %s after that snapshot or backup: "+
			"`tarn rollback` to a snapshot, or deleting the claim, removing its volume %s from the trash, and restoring its backup", err, j.Label(), j.live.UUID)
	}
	if len(j.Warnings) > 0 {
		err = errors.Join(err, errors.New(strings.Join(j.Warnings, "\n")))
	}
	return err
}
