package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/capture"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

// The views read no repository, but each volume's mark, the time of its last backup. This file keeps a mark from
// outlasting that backup.

// correctMarks sets the marks from the repository, and backs up nothing. The caller must hold the target's runLock.
func (s *Service) correctMarks(ctx context.Context, t *targetState) (err error) {
	if s.capture == nil {
		return nil
	}
	wantsNone := func(*record.Volume, catalog.Series) bool { return false }
	for _, p := range s.activePools() {
		_, failure := s.capture.Run(ctx, capture.Request{Pool: p, Target: t.Target, Queue: t.queue, Wants: wantsNone, Progress: silently})
		err = errors.Join(err, failure)
	}
	if err != nil {
		return fmt.Errorf("cannot correct the times of the volumes' last backups: %w", err)
	}
	return nil
}

// noticeLostBackups wakes the schedule if a catalog lacks the backup of a mark, such as one that another machine has removed.
func (s *Service) noticeLostBackups(t *targetState, c *catalog.Catalog) {
	if s.capture == nil {
		return
	}
	isLost := func(v *record.Volume) bool {
		return v.Policy.Backup == t.Name && v.LastBackup().After(c.Of(v.UUID).Sound().Newest().Time)
	}
	for _, p := range s.activePools() {
		if slices.ContainsFunc(p.Protected(), isLost) {
			t.isStale.Store(true)
		}
	}
}
