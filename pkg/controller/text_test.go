package controller_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestAdoptOfAPath(t *testing.T) {
	e := newEnv(t)
	adopt := func(typed, protocol string) error {
		_, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: typed, Protocol: protocol})
		return err
	}
	e.home("tank/data")
	for _, path := range []string{"/tank/data", "./data", "/dev/zd0", "/"} {
		wantKind(t, adopt(path, volume.NFS), fault.Invalid, "is a path", "zfs list", "such as tank/data")
	}
	must(t, e.Pool.Make("tank/mounted"))
	wantKind(t, adopt(e.Dir("tank/mounted")+"/", volume.NFS), fault.Invalid, `give "tank/mounted"`)
	wantKind(t, adopt("tnak/data", volume.NFS), fault.Precondition, "check the dataset name")
	e.disk("tank/disk", "ext4")
	must(t, adopt("tank/data/", volume.NFS))
	must(t, adopt("/dev/zvol/tank/disk", volume.ISCSI))
	e.wantDatasets("data", "disk")
}

// misledHost frees a filesystem but reports a holder, as after a forged NFS state.
type misledHost struct {
	pool.Host
	free func()
}

func (h misledHost) ReleaseFilesystem(context.Context, string, []netip.Addr) error {
	h.free()
	return errors.New("an NFS client still has a file open")
}

func TestForgedHolderDoesNotBlockDeletion(t *testing.T) {
	var free func()
	e := newEnv(t, func(c *controller.Config) { c.Host = misledHost{c.Host, func() { free() }} })
	v := e.create(request("v", volume.NFS))
	free, err := e.Pool.HoldOpen(parent + "/v")
	must(t, err)
	must(t, e.Delete(t.Context(), v.ID))
	e.wantDatasets()
}
