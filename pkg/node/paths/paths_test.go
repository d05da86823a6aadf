package paths

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

type fakeNode struct {
	sync.Mutex
	stages   []*stagerecord.Stage
	listings int
	err      error
}

func (n *fakeNode) Stages() ([]*stagerecord.Stage, error) {
	n.Lock()
	defer n.Unlock()
	n.listings++
	return n.stages, nil
}

func (n *fakeNode) RestorePaths(context.Context, *stagerecord.Stage) error {
	n.Lock()
	defer n.Unlock()
	return n.err
}

func (n *fakeNode) IsBusy(string) bool {
	return errors.Is(n.RestorePaths(context.Background(), nil), fault.Busy)
}

func (n *fakeNode) MissingPaths(ctx context.Context, s *stagerecord.Stage) ([]string, error) {
	if n.RestorePaths(ctx, s) == nil {
		return nil, nil
	}
	return s.Target.Portals, nil
}

func TestKeeperWorksOnlyWhileAVolumeNeedsIt(t *testing.T) {
	plain := &stagerecord.Stage{VolumeID: "plain", Target: attach.Target{Portals: []string{"a"}}}
	several := &stagerecord.Stage{VolumeID: "several", Target: attach.Target{Portals: []string{"b"}, Multipath: true}}
	nvme := &stagerecord.Stage{VolumeID: "nvme", Target: attach.Target{Portals: []string{"c"}, NQN: "nqn"}}
	refused := errors.New("refused")
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNode{}
		log, lines := test.NewNullLogger()
		k := New(n, log)
		go k.Run(t.Context())
		for i, step := range []struct {
			stage   *stagerecord.Stage
			err     error
			missing string
			lines   int
		}{
			{plain, refused, "map[]", 0},
			{several, fault.New(fault.Busy, "staging"), "map[]", 0},
			{several, refused, "map[several:[b]]", 2},
			{several, nil, "map[]", 2},
			{nvme, refused, "map[nvme:[c]]", 4},
			{plain, refused, "map[]", 4},
		} {
			n.Lock()
			n.stages, n.err, n.listings = []*stagerecord.Stage{step.stage}, step.err, 0
			n.Unlock()
			k.Notify(step.stage)
			time.Sleep(time.Minute)
			synctest.Wait()
			if got := fmt.Sprint(k.Missing()); got != step.missing || len(lines.AllEntries()) != step.lines || (n.listings <= 2) != (step.stage == plain) {
				t.Errorf("step %d: missing %s, %d log lines, %d passes", i, got, len(lines.AllEntries()), n.listings)
			}
		}
	})
}
