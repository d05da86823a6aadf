package destroy

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// destroyWithRounds destroys a dataset, unless it has other snapshots than those of rounds. A snapshot
// that is being sent counts as a dependent, so its volume becomes a tombstone until the next sweep.
func (ds *Destroyer) destroyWithRounds(ctx context.Context, r *record.Volume) error {
	name := r.Dataset.Name
	refusal := ds.cfg.ZFS.Destroy(ctx, name)
	if p := ds.pools.Find(r.ID.Pool); !errors.Is(refusal, zfs.ErrDependents) || p == nil || !p.ImportState().Role.IsCopied() {
		return refusal
	}
	history, err := ds.cfg.ZFS.History(ctx, name)
	if err != nil {
		return err
	}
	var rounds []string
	for _, d := range history {
		switch of, short, isSnapshot := zfs.CutSnapshot(d.Name); {
		case isSnapshot && of == name && record.EndsWithVolume(d):
			rounds = append(rounds, short)
		case isSnapshot:
			return refusal
		}
	}
	if err := ds.cfg.ZFS.DestroySnapshots(ctx, name, rounds); errors.Is(err, zfs.ErrBusy) {
		return refusal
	} else if err != nil && !errors.Is(err, zfs.ErrNotExist) { // a round may have destroyed them
		return err
	}
	return ds.cfg.ZFS.Destroy(ctx, name)
}
