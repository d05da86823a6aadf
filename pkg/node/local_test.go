package node

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/local"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// grantsAll is a controller that has not learned of a promotion.
type grantsAll struct{ local.Attacher }

var errGranted = errors.New("granted")

func (grantsAll) WhileGranted(context.Context, attach.Target, func() error) error { return errGranted }

func TestLocalCopyIsRefusedAfterAPromotion(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		stage, bind := v.stageRequest(), v.publishRequest(filepath.Join(filepath.Dir(v.staging), "target"))
		stage.PublishContext[volume.KeyDataset], stage.PublishContext[volume.KeySerial] = "tank/csi/a", volume.NewUUID()
		bind.PublishContext, e.s.local = stage.PublishContext, grantsAll{}
		if !errors.Is(e.stage(stage), errGranted) || !errors.Is(e.publish(bind), errGranted) {
			t.Error("a call has not checked the grant")
		}
		e.s.generations = func(string) (uint64, uint64) { return 1, 1 }
		wantKind(t, e.stage(stage), fault.Precondition, "was promoted")
		wantKind(t, e.publish(bind), fault.Precondition, "was promoted")
	})
}

func TestStageOverTheNetworkServesNoLocalAttachment(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		must(t, e.stage(v.stageRequest()))
		bind := v.publishRequest(filepath.Join(filepath.Dir(v.staging), "target"))
		bind.PublishContext = map[string]string{volume.KeyDataset: "tank/csi/a"}
		wantKind(t, e.publish(bind), fault.Precondition, "between local access and the network")
	})
}
