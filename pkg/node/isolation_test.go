package node

import (
	"context"
	"errors"
	"maps"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestAGapInTheIsolationStopsOnlyNewMountsThatNeedIt(t *testing.T) {
	e := newEnv(t)
	gap := errors.New("the plugin bypasses the rules")
	e.s.BeforeStage(func(context.Context, attach.Target) error { return gap })
	strict, ofUpgrade := e.nfs("strict"), e.nfs("earlier")
	req := strict.stageRequest()
	req.PublishContext = maps.Clone(req.PublishContext)
	req.PublishContext[volume.KeyIsolation] = volume.IsolationRequired

	wantKind(t, e.stage(req), fault.Precondition, "any pod", gap.Error())
	e.wantLines(strict.staging, 0)
	must(t, e.stage(ofUpgrade.stageRequest()))

	found := gap
	gap = nil
	must(t, e.stage(req))
	gap = found
	must(t, e.stage(req)) // the mount exists
	e.wantLines(strict.staging, 1)
}
