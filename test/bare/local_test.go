//go:build guest && long

package bare

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// The classes lack localAccess, because a local-only host needs no parameter.
func TestLocalOnlyHostNeedsOnlyZFS(t *testing.T) {
	c := newLocalOnlyHost(t)
	node := c.startLocalOnly(t, "node")
	for _, k := range kinds[:3] {
		c.conform(t, node, k, "^(lifecycle/(data-survives-a-new|readonly-publish)|cleanup/)")
	}
	wantOtherNodeRefused(t, csi.NewControllerClient(c.controller.Conn()))
	runCheck(t, c.controller, "--pool", c.controller.Pool)
	runCheck(t, node)
}

// newLocalOnlyHost also stops the guest's NFS server and iscsid until the test ends.
func newLocalOnlyHost(t *testing.T) *cluster {
	t.Helper()
	realhost.Sh(t, "../../hack/vm/services", "stop", "nfs", "iscsi")
	t.Cleanup(func() { must(t, realhost.Run("../../hack/vm/services", "start", "nfs", "iscsi")) })
	dir, err := os.MkdirTemp("", "bare-")
	must(t, err)
	c := &cluster{pool: realdaemon.Pool{Name: "bare", Dir: dir}, share: dir}
	must(t, errors.Join(unix.Mount("tmpfs", dir, "tmpfs", 0, ""), unix.Mount("", dir, "", unix.MS_SHARED, ""), c.pool.Up(t.Context())))
	t.Cleanup(func() {
		must(t, errors.Join(c.pool.Down(context.Background()), unix.Unmount(dir, 0), realdaemon.RemoveDir(dir)))
	})
	c.controller = c.startLocalOnly(t, "controller")
	return c
}

func (c *cluster) startLocalOnly(t *testing.T, mode string) *realdaemon.Daemon {
	t.Helper()
	return c.start(t, &realdaemon.Daemon{
		Binary: "./local-host", Env: []string{"TARN_BARE_SHARE=" + c.share}, Dir: c.share + "/" + mode, Args: []string{"--mode", mode, "--local-only"},
	})
}

func wantOtherNodeRefused(t *testing.T, controller csi.ControllerClient) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), rpcTimeout)
	defer cancel()
	capability := &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
	}
	created, err := controller.CreateVolume(ctx, &csi.CreateVolumeRequest{Name: "refused", VolumeCapabilities: []*csi.VolumeCapability{capability}})
	must(t, err)
	id := created.GetVolume().GetVolumeId()
	_, err = controller.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{VolumeId: id, NodeId: "node-2@127.0.0.2", VolumeCapability: capability})
	if err == nil || !strings.Contains(err.Error(), "has localOnly") || !strings.Contains(err.Error(), "node-2 is not the storage host") {
		t.Errorf("got %v, want a refusal because the host is local-only", err)
	}
	_, err = controller.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: id})
	must(t, err)
}
