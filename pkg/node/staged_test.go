package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/node/tune"
)

func TestBackgroundWorkExcludesUnstageButNotPods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
			begin := time.Now()
			if err := e.unstage(v, stage.StagingPath); !errors.Is(err, fault.Busy) || time.Since(begin) != sweep.LockWait {
				t.Errorf("the unstage returned %v after %s while the path was locked", err, time.Since(begin))
			}
			return nil
		}))

		must(t, e.unstage(v, stage.StagingPath))
		_, err = staged.StagedMount(t.Context(), stage)
		wantKind(t, err, fault.NotFound)
	})
}

func TestDevicesAreTunedAtTheirStageAndListedWhileTheyExist(t *testing.T) {
	e := newEnv(t)
	var tuned []tune.Device
	e.s.tune = func(d tune.Device) { tuned = append(tuned, d) }
	volumes := []*vol{e.disk("a", ext4()), e.disk("b", block()), e.nfs("c")}
	for _, v := range volumes {
		must(t, e.stage(v.stageRequest()))
	}
	listed, err := e.s.Staged().Devices(t.Context())
	slices.SortFunc(listed, func(a, b tune.Device) int { return strings.Compare(a.VolumeID, b.VolumeID) })
	if err != nil || len(listed) != len(volumes) || !slices.Equal(listed, tuned) {
		t.Fatalf("tuned %v, listed %v: %v", tuned, listed, err)
	}
	e.Reboot()
	if listed, err := e.s.Staged().Devices(t.Context()); err != nil || len(listed) > 0 {
		t.Errorf("after a reboot, listed %v: %v", listed, err)
	}
}
