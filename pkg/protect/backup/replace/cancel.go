package replace

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// Cancellation selects the copies that wait to replace some volumes. It can also name a copy, because its original can be gone.
type Cancellation struct {
	Volumes []string `json:"volumes"`
	// IsConfirmed destroys a named copy for which the trash has no room, even if it may have the last of its data.
	IsConfirmed bool `json:"confirmed,omitempty"`
}

// Cancel removes the copies, and returns their IDs. A warning names each copy that has gone to the trash.
func (s Service) Cancel(ctx context.Context, c Cancellation) (removed, warnings []string, failures error) {
	listings := map[string][]*record.Volume{}
	for _, volumeID := range c.Volumes {
		if slices.Contains(removed, volumeID) {
			continue
		}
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
			doubt, err := s.remove(ctx, r, c.IsConfirmed && r == named)
			if err != nil {
				failures = errors.Join(failures, fault.IgnoreNotFound(err))
				continue
			}
			removed = append(removed, r.ID.String())
			if doubt != "" {
				warnings = append(warnings, fmt.Sprintf("the copy %s has gone to the trash, because %s", r.ID, doubt))
			}
		}
	}
	return removed, warnings, failures
}

// remove returns the reason why it has kept the copy in the trash, or "".
func (s Service) remove(ctx context.Context, r *record.Volume, mayLoseData bool) (doubt string, _ error) {
	written, _, err := s.Backups.WrittenBytes(ctx, r)
	if err != nil {
		return "", err
	}
	doubt = s.Backups.DoubtAboutSource(ctx, backup.Scope{}, r)
	if written > 0 {
		doubt = "it has been written since its restore"
	}
	err = s.Volumes.Reclaimer().Remove(ctx, r.ID.String(), reclaim.Removal{IsKept: doubt != "", Check: checkIsWaiting})
	switch isTooFull := doubt != "" && fault.Kind(err) == fault.Exhausted; {
	case isTooFull && mayLoseData:
		return "", s.Volumes.Reclaimer().Remove(ctx, r.ID.String(), reclaim.Removal{Check: checkIsWaiting})
	case isTooFull:
		return "", fmt.Errorf("%w\nthe copy needs the trash, because %s: to destroy it instead, pass its ID %s with --replace --cancel --yes", err, doubt, r.ID)
	}
	return doubt, err
}

func checkIsWaiting(_ context.Context, r *record.Volume) error {
	if !r.IsWaitingCopy() {
		return fault.New(fault.Precondition, "volume %s has been used, so it stays", r.ID)
	}
	return nil
}
