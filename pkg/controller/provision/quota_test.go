package provision_test

import (
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func expandV(e *rig.Env, bytes int64) error {
	_, _, err := e.Expand(e.T.Context(), rig.Larger("tank/v", bytes, 0))
	return err
}

func TestAnExpansionFailsBeyondAQuotaAboveTheVolume(t *testing.T) {
	for _, above := range []string{rig.Parent, "tank"} {
		for _, protocol := range []string{volume.NFS, volume.ISCSI} {
			e := rig.New(t)
			e.MustCreate(rig.Request("v", protocol))
			rig.Must(t, e.Pool.Put(above, "quota", fmt.Sprint(2*rig.GiB)))
			rig.WantKind(t, expandV(e, 3*rig.GiB), fault.Range, "dataset "+above+" has a quota")
			wantSize(e, protocol, rig.GiB)
			rig.Must(t, expandV(e, 2*rig.GiB))
		}
	}
}

func TestAnExpansionFailsBeyondTheVolumesOwnQuota(t *testing.T) {
	const dataset = rig.Parent + "/v"
	e := rig.New(t)
	e.MustCreate(rig.Request("v", volume.NFS))
	rig.Must(t, e.Pool.Put(dataset, "quota", fmt.Sprint(2*rig.GiB)))
	rig.WantKind(t, expandV(e, 3*rig.GiB), fault.Range, "zfs set quota=none "+dataset)
	wantSize(e, volume.NFS, rig.GiB)
	rig.Must(t, expandV(e, 2*rig.GiB))

	// Version 0.5.0 has accepted this size.
	rig.Must(t, e.Pool.Put(dataset, "refquota", fmt.Sprint(3*rig.GiB)))
	rig.WantKind(t, expandV(e, 3*rig.GiB), fault.Range, "zfs set quota=none")
}
