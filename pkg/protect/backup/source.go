package backup

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// DoubtAboutSource returns "" if the backup from which a volume was restored could give the same data again.
// Otherwise the volume may be the last copy of that data, and the result is the reason.
func (s *Service) DoubtAboutSource(ctx context.Context, scope Scope, v *record.Volume) string {
	restored := record.ReadRestored(v.Dataset)
	if len(restored.Predecessors) == 0 {
		return "it has no record of its backup"
	}
	scope.Names = restored.Predecessors[:1]
	list, err := s.List(ctx, scope, func(admin.Progress) {})
	isSource := func(b Row) bool {
		hasSameData := b.ID == restored.Backup || b.Data == v.Choice().Source
		isSound := !b.Damaged && !b.Suspect
		return b.UUID == restored.Predecessors[0] && hasSameData && isSound
	}
	list.fail(err)
	switch {
	case slices.ContainsFunc(list.Backups, isSource):
		return ""
	case len(list.Failures) > 0:
		return "its backup cannot be read (" + strings.Join(list.Failures, "; ") + ")"
	}
	return "its backup has expired or is damaged"
}
