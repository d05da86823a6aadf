package status

import "github.com/tarn-csi/tarn/pkg/controller/report"

// examineSchedules uses no condition of the volumes, because they still work.
func examineSchedules(outcomes map[string]error, r *report.Reconcile) (l Results) {
	if r == nil {
		return nil
	}
	for _, p := range r.Pools {
		for i := range p.Volumes {
			e := &p.Volumes[i].Entry
			if err, hasRun := outcomes[e.ID]; hasRun {
				result := rule("volume "+e.ID, when(err != nil, ScheduleFailed, "with a failing schedule", "the snapshot schedule of volume %s fails: %v", e.ID, err))
				result.Volume = e
				l = append(l, result.unknownIf(isInaccessible(p)))
			}
		}
	}
	return l
}
