package node

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// countingSeverer counts the calls of Sever.
type countingSeverer struct {
	attach.DiskAttacher
	calls int
}

func (c *countingSeverer) Sever(context.Context, attach.Target) error {
	c.calls++
	return nil
}

func TestPromotionEndsOnlyOlderStages(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		var generation uint64
		disks := &countingSeverer{DiskAttacher: e.s.attachers[volume.ISCSI].(attach.DiskAttacher)}
		e.s.attachers[volume.ISCSI] = disks
		e.s.generations = func(string) (uint64, uint64) { return generation, generation }
		target := filepath.Join(filepath.Dir(v.staging), "target")
		must(t, e.stage(v.stageRequest()))
		must(t, e.s.Staged().SeverOutdated(t.Context(), movedPool{}.Follows))

		generation++
		wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "was promoted")
		wantKind(t, e.publish(v.publishRequest(target)), fault.Precondition, "was promoted")
		must(t, e.s.Staged().SeverOutdated(t.Context(), movedPool{}.Follows))

		must(t, e.unstage(v, v.staging))
		must(t, e.stage(v.stageRequest()))
		must(t, e.s.Staged().SeverOutdated(t.Context(), movedPool{}.Follows))
		must(t, e.publish(v.publishRequest(target)))
		if isISCSI := strings.HasPrefix(v.key, "iqn."); disks.calls > 1 || isISCSI != (disks.calls == 1) {
			t.Errorf("the volume was severed %d times", disks.calls)
		}
	})
}

func TestDirectStageSurvivesAnEarlierPromotion(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		request := v.stageRequest()
		request.PublishContext[volume.KeyGeneration] = "1"
		must(t, e.stage(request))
		e.s.generations = func(string) (uint64, uint64) { return 1, 1 }
		must(t, e.stage(request))
	})
}
