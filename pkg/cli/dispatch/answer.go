package dispatch

import (
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/discard"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkAnswer refuses an answer with a volume outside the given pools. The IDs in an answer select the host of the next
// call, and become PersistentVolumes. A stolen host could otherwise turn a command against the volumes of another.
func checkAnswer(h *Host, answer any, pools ...string) error {
	for _, id := range volumesIn(answer) {
		if !slices.Contains(pools, poolOf(id)) {
			return fmt.Errorf("host %s has answered with the volume %s of another pool: examine that host", h.Name, volume.Printable(id))
		}
	}
	return nil
}

func volumesIn(answer any) (ids []string) {
	switch a := answer.(type) {
	case []api.Names:
		return idsOf(a, func(v api.Names) string { return v.ID })
	case []api.Volume:
		return idsOf(a, func(v api.Volume) string { return v.ID })
	case []report.SnapshotEntry:
		return idsOf(a, func(e report.SnapshotEntry) string { return e.Volume })
	case []report.TrashEntry:
		return idsOf(a, func(e report.TrashEntry) string { return e.ID })
	case []api.Recoverables:
		for _, r := range a {
			for _, v := range r.Volumes {
				ids = append(ids, v.ID)
			}
		}
	case rollback.Proposal:
		if ids = []string{a.Plan.Volume}; a.Plan.Snapshot.ID != "" {
			ids = append(ids, a.Plan.Snapshot.ID)
		}
	case discard.Copy:
		return []string{a.Volume}
	case provision.Cloned:
		return []string{a.Volume.ID}
	case importing.Answer:
		if a.Handle != "" {
			return []string{a.Handle}
		}
	case trash.Restored:
		return []string{a.Volume.ID}
	case backup.Result:
		for _, row := range a.Backups {
			if row.Restored != nil {
				ids = append(ids, row.Restored.ID)
			}
		}
	}
	return ids
}

func idsOf[Row any](rows []Row, id func(Row) string) (ids []string) {
	for _, row := range rows {
		ids = append(ids, id(row))
	}
	return ids
}
