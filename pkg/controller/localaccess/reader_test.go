package localaccess_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestReaderPreventsADeletionButNoExport(t *testing.T) {
	h := newHost(t)
	v := h.startPod("nfs")
	h.pods, h.readers = nil, []string{"fluent-bit"}
	h.unpublish()
	h.MustPublish(rig.To(v, rig.NodeB))
	h.wantWay(report.WayNetwork, "")
	h.unpublish()
	if err := h.Delete(t.Context(), v.ID); !errors.Is(err, fault.Precondition) || !strings.Contains(err.Error(), "fluent-bit") {
		t.Errorf("got %v", err)
	}
}

func TestReaderStopsADrainBeforeItPauses(t *testing.T) {
	h := newHost(t)
	h.startPod("nfs")
	h.pods, h.readers = nil, []string{"fluent-bit"}
	h.unpublish()
	rig.WantKind(t, h.DrainPool(false), fault.Precondition, "fluent-bit", "not drained")
	if h.Pools().Find("tank").ImportState().Drained {
		t.Error("the refused drain has had an effect")
	}
	rig.Must(t, h.DrainPool(true))
}

// Nothing can use a volume without its key, and a search for its device would open all zvols of the host.
func TestLockedDiskIsDeletedWithoutASearch(t *testing.T) {
	h := newHost(t, rig.WithKMS(t))
	v := h.MustCreate(rig.Encrypted("near", "iscsi", "localAccess", "true", "relock", "onUnpublish"))
	h.MustPublish(rig.To(v, rig.NodeA))
	h.unpublish()
	h.WantKeyLoaded("near", false)
	h.searchErr = errors.New("another pool is suspended")
	rig.Must(t, h.Delete(t.Context(), v.ID))
}
