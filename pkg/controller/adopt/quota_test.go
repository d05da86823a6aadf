package adopt_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestAdoptionReplacesAQuota(t *testing.T) {
	e := rig.New(t)
	makeHome(e, "tank/home", zfs.Setting{Name: "quota", Value: "67108864"})
	var warnings string
	request := adopt.Request{Dataset: "tank/home", Protocol: volume.NFS, Warn: func(w string) { warnings += w }}
	v, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), request)
	if rig.Must(t, err); v.CapacityBytes != 64*rig.MiB || !strings.Contains(warnings, "replaces the quota") {
		t.Errorf("got %+v with the warnings %q", v, warnings)
	}
	_, _, err = e.Expand(t.Context(), rig.Larger(v.ID, rig.GiB, 0))
	rig.Must(t, err)
}
