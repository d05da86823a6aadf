package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file keeps a restore from hiding or evicting a deleted volume that has newer data than the backup.

// newerTrash returns the volumes of a claim that were deleted after a time. It runs no command.
func (s *Service) newerTrash(o volume.Owner, at time.Time) (list []*record.Volume) {
	if s.cfg.Volumes == nil {
		return nil
	}
	for _, p := range s.activePools() {
		for _, v := range p.Index.ListTombstones() {
			if v.Trash != nil && v.Trash.At.After(at) && record.ReadOwner(v.Dataset).HasClaimOf(o) {
				list = append(list, v)
			}
		}
	}
	return list
}

// HoldNewerTrash protects the volumes in the trash that are newer than their claims' backups, as a waiting claim
// would. The restore could otherwise evict newer data to make room for older data.
func (s *Service) HoldNewerTrash(ctx context.Context, backups []catalog.Backup) error {
	for _, b := range backups {
		for _, v := range s.newerTrash(b.Owner, b.DataTime()) {
			if v.IsGuarded() {
				continue
			}
			if err := s.cfg.Volumes.Registry().Hold(ctx, v.ID.Pool, b.Owner, reassign.HoldAll); err != nil {
				return fmt.Errorf("cannot protect the newer data of %s in the trash: %w", b.Label(), err)
			}
		}
	}
	return nil
}

// OfferTrash returns warnings that name the newer data for a backup that has not been restored.
func (s *Service) OfferTrash(b catalog.Backup) (warnings []string) {
	for _, v := range s.newerTrash(b.Owner, b.DataTime()) {
		warnings = append(warnings, fmt.Sprintf("claim %s has newer data of %s in the trash, which a restore does not evict: see `tarn trash restore %s`", b.Owner, lineage.Stamp(v.Trash.At), v.UUID))
	}
	return warnings
}

// warnOfTrash names the newer data of the restored claims.
func (s *Service) warnOfTrash(r *Result) {
	for _, row := range r.Backups {
		if row.Restored == nil {
			continue
		}
		for _, v := range s.newerTrash(row.Restored.Owner, row.DataTime()) {
			r.warn(fmt.Sprintf("claim %s also has the volume %s in the trash, with its data of %s: a claim with rebind prefers it to an unused copy",
				row.Restored.Owner, v.UUID, lineage.Stamp(v.Trash.At)))
		}
	}
}
