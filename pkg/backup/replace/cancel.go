package replace

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/backup"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Cancel removes the copies that wait to replace the volumes, and returns their IDs. It also takes the ID of a copy,
// because its original can be gone. A warning names each copy that has gone to the trash.
func (s Service) Cancel(ctx context.Context, volumeIDs []string) (removed, warnings []string, failures error) {
	listings := map[string][]*record.Volume{}
	for _, volumeID := range volumeIDs {
		p, named, err := s.load(ctx, volumeID)
		if err != nil {
			return removed, warnings, err
		}
		copies, err := s.waitingCopies(ctx, p, named, listings)
		if named.IsWaitingCopy() {
			copies = append(copies, named)
		}
		failures = errors.Join(failures, err)
		for _, r := range copies {
			doubt := s.Backups.DoubtAboutSource(ctx, backup.Scope{}, r)
			if err := s.Volumes.Reclaimer().Remove(ctx, r.ID.String(), reclaim.Removal{IsKept: doubt != "", Check: checkIsWaiting}); err != nil {
				failures = errors.Join(failures, fault.IgnoreNotFound(err))
				continue
			}
			if removed = append(removed, r.ID.String()); doubt != "" {
				warnings = append(warnings, fmt.Sprintf("the copy %s has gone to the trash, because %s", r.ID, doubt))
			}
		}
	}
	return removed, warnings, failures
}

func checkIsWaiting(_ context.Context, r *record.Volume) error {
	if !r.IsWaitingCopy() {
		return fault.New(fault.Precondition, "volume %s has been used, so it stays", r.ID)
	}
	return nil
}
