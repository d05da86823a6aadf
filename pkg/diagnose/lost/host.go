package lost

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// Host looks up IDs on a storage host.
type Host struct{ Volumes *controller.Service }

// Find implements Watcher.Find. It normally starts a process only for an ID that is missing. A pool of another host has
// lost nothing here.
func (h Host) Find(ctx context.Context, name string, ids []string) (map[string]bool, error) {
	found := map[string]bool{}
	p := h.Volumes.Pools().Find(name)
	if p == nil || p.ImportState().IsAbsent() {
		for _, id := range ids {
			found[id] = false
		}
		return found, nil
	}
	listed := map[string]bool{}
	for _, id := range p.KnownVolumes() {
		listed[id.String()] = true
	}
	reported := h.Volumes.Reconciler().Last().Lost // as DatasetMissing
	for _, id := range ids {
		var err error
		if isSnapshot(id) {
			_, err = h.Volumes.GetSnapshot(ctx, id)
		} else if !listed[id] && !slices.ContainsFunc(reported, func(e report.Entry) bool { return e.ID == id }) {
			err = h.findVolume(ctx, id)
		}
		// Any other error proves nothing, and the reconcile reports its cause.
		if isLost := errors.Is(err, fault.NotFound); isLost || err == nil {
			found[id] = isLost
		}
	}
	return found, ctx.Err()
}

// findVolume returns fault.Busy for a volume that is being restored.
func (h Host) findVolume(ctx context.Context, id string) error {
	_, err := h.Volumes.Get(ctx, id)
	if !errors.Is(err, fault.NotFound) {
		return err
	}
	if unsettled := h.Volumes.Advisor().CheckSettled(ctx, id); unsettled != nil {
		return unsettled
	}
	return err
}
