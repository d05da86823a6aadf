package provision_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// serving restarts the controller with other protocols.
func serving(e *rig.Env, protocols ...string) *rig.Env {
	e.Config.Exporters, e.Config.DefaultProtocol = map[string]export.Exporter{}, protocols[0]
	for _, name := range protocols {
		e.Config.Exporters[name] = rig.NopExporter{}
	}
	e.Start()
	return e
}

// wantProtocol also checks the stored volume, with a second request.
func wantProtocol(t *testing.T, e *rig.Env, r provision.CreateRequest, want string) {
	t.Helper()
	for range 2 {
		if v := e.MustCreate(r); v.Context["protocol"] != want {
			t.Errorf("%s has the context %v, want protocol %s", v.ID, v.Context, want)
		}
	}
}

func TestNVMeIsNotInferred(t *testing.T) {
	e := serving(rig.New(t), "nvme", "nfs", "iscsi")
	block := withoutParameters("block", rig.AsBlock(volume.SingleNodeWriter))
	wantProtocol(t, e, block, "iscsi")
	wantProtocol(t, e, withoutParameters("xfs", formattedAs("xfs", volume.SingleNodeWriter)), "iscsi")

	serving(e, "nvme", "nfs")
	wantProtocol(t, e, withoutParameters("ignored", formattedAs("xfs", volume.SingleNodeWriter)), "nfs")
	block.Name = "other"
	for _, r := range []provision.CreateRequest{block, rig.From(block, rig.OfVolume("tank/block"))} {
		_, err := e.Create(t.Context(), r)
		rig.WantKind(t, err, fault.Invalid, "never inferred")
	}
	wantProtocol(t, e, rig.With(block, "protocol", "NVMe"), "nvme")
}

func TestNVMeAloneNeedsNoParameter(t *testing.T) {
	e := serving(rig.New(t), "nvme")
	wantProtocol(t, e, withoutParameters("v", rig.Mounted(volume.SingleNodeWriter)), "nvme")
	if free, _, _, err := e.Capacity(t.Context(), nil, nil); err != nil || free == 0 {
		t.Errorf("%d bytes are free: %v", free, err)
	}
}

func TestADiskCanBeRestoredForTheOtherProtocol(t *testing.T) {
	for from, to := range map[string]string{"iscsi": "nvme", "nvme": "iscsi"} {
		e := serving(rig.New(t), "nfs", "iscsi", "nvme")
		plain := withoutParameters("v", rig.Mounted(volume.SingleNodeWriter))
		e.MustCreate(rig.With(plain, "protocol", from))
		e.MustSnapshot("s", "tank/v")
		plain.Name = "c"
		for _, s := range []volume.Source{rig.OfSnapshot("tank/v@s"), rig.OfVolume("tank/v")} {
			for _, r := range []provision.CreateRequest{rig.From(plain, s), rig.FullCopy(plain, s)} {
				wantProtocol(t, e, r, from)
				rig.Must(t, e.Delete(t.Context(), "tank/c"))
				wantProtocol(t, e, rig.With(r, "protocol", to), to)
				rig.Must(t, e.Delete(t.Context(), "tank/c"))
				_, err := e.Create(t.Context(), rig.With(r, "protocol", "nfs"))
				rig.WantKind(t, err, fault.Invalid, "cannot be created from each other")
			}
		}
	}
}
