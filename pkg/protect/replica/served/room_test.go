package served_test

import (
	"context"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestOnlyAServedPoolLimitsStreams(t *testing.T) {
	h := newHost(t)
	h.MustCreate(rig.Request("neighbour", volume.NFS))
	h.Pool.Resize(10 * rig.GiB)
	receive := func() error {
		return h.served().WithRoom(t.Context(), 10*rig.GiB-rig.MiB, func(context.Context) error { return nil })
	}
	rig.WantKind(t, receive(), fault.Exhausted)
	h.store(record.Role{Revision: 2, IsStandby: true, Lineage: record.Lineage{ID: rig.StrayUUID, GUIDs: []string{"42"}}})
	rig.Must(t, receive())
}
