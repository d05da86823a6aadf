package access_test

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
