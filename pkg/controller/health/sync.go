package health

import (
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// syncConditions reports a disk with sync=standard and a writer on the network. A publish keeps a value that is set on
// the zvol, and a disk can have been attached before Tarn began to set sync=always.
func syncConditions(p *pool.Pool, rec *record.Volume) []volume.Condition {
	sync, isListed := rec.Dataset.Value("sync")
	if !isListed { // a listing omits inherited properties
		sync = p.Inherited().Sync
	}
	hasWriter := slices.ContainsFunc(rec.NetworkNodes(), func(node string) bool { return !rec.Publications[node].IsReadOnly() })
	if !hasWriter || !rec.Params.RisksWrites(sync) || rec.Params.AsksForStandardSync(rec.Dataset) {
		return nil
	}
	return []volume.Condition{{Severity: volume.Degraded, Reason: report.WritesAtRisk, Message: fmt.Sprintf(
		"the disk has sync=standard, so a crash of the storage host would lose writes that its node has synced: run `zfs set sync=always %[1]s`, "+
			"or accept the risk with `zfs set sync=standard %[2]s=%[3]s %[1]s`", rec.Dataset.Name, volume.PropSync, class.ChosenSync)}}
}
