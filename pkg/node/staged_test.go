package node

import (
	"context"
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func TestBackgroundWorkExcludesUnstageButNotPods(t *testing.T) {
	e := newEnv(t)
	v := e.disk("a", ext4())
	must(t, e.stage(v.stageRequest()))
	staged := e.s.Staged()
	stages, err := staged.Stages()
	if err != nil || len(stages) != 1 {
		t.Fatalf("got %v, %v", stages, err)
	}
	stage := stages[0]

	must(t, staged.LockStagingPath("trim", stage).Do(t.Context(), func(ctx context.Context) error {
		if mounted, err := staged.StagedMount(ctx, stage); err != nil || mounted.Target != stage.StagingPath {
			t.Errorf("got %+v, %v", mounted, err)
		}
		target := e.path("pod")
		if err := errors.Join(e.publish(v.publishRequest(target)), e.unpublish(v, target)); err != nil {
			t.Errorf("a pod cannot start and stop: %v", err)
		}
		if err := e.unstage(v, stage.StagingPath); !errors.Is(err, fault.Busy) {
			t.Errorf("the unstage returned %v while the path was locked", err)
		}
		return nil
	}))

	must(t, e.unstage(v, stage.StagingPath))
	_, err = staged.StagedMount(t.Context(), stage)
	wantKind(t, err, fault.NotFound)
}
