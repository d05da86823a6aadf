package status

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/cloning"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// examineCloning reports the risk while a dataset is published in a pool that can clone. ZFS clones no blocks of a zvol.
func examineCloning(risk cloning.Risk, r *report.Reconcile) Results {
	if r == nil {
		return nil
	}
	isExposed := func(v report.Volume) bool {
		return v.Published() && slices.Contains(volume.Filesystem.Protocols(), v.Protocol)
	}
	hasExposedVolume := slices.ContainsFunc(r.Pools, func(p report.Pool) bool {
		return !slices.Contains(risk.SparedPools, p.Name) && slices.ContainsFunc(p.Volumes, isExposed)
	})
	unsafe := when(hasExposedVolume && risk.Exists(), BlockCloningUnsafe, "block cloning unsafe", "%s", risk.Message)
	unsafe.Advice = risk.Advice
	return Results{rule(cloning.Subject, unsafe).unknownIf(r.Ended.IsZero())}
}
