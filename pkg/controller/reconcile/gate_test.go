package reconcile_test

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"net/netip"
	"path"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nvmet"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenvmet"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// gatedHost serves three published NVMe volumes. It fails the test at any step at which a reconnecting node would lose its disk.
type gatedHost struct {
	*rig.MovableHost
	kernel   *fakenvmet.Kernel
	volumes  []volume.Volume
	contacts []map[string]string
	// broken is the name of a volume whose device is missing.
	broken string
	// stepsLeft is the number of changes before the process dies.
	stepsLeft atomic.Int64
}

func newGatedHost(t *testing.T) *gatedHost {
	h := &gatedHost{MovableHost: rig.NewMovableHost(t), kernel: fakenvmet.New()}
	h.restart(math.MaxInt)
	for _, name := range []string{"n0", "n1", "n2"} {
		v := h.MustCreate(rig.Request(name, volume.NVMe))
		h.volumes, h.contacts = append(h.volumes, v), append(h.contacts, h.MustPublish(rig.To(v, rig.NodeA)))
	}
	h.kernel.BeforeChange = func() error {
		for n := range h.contacts {
			if answer, _ := h.connect(n); answer != fakenvmet.Served && answer != fakenvmet.Retry {
				t.Errorf("the node of volume %d gets %q", n, answer)
			}
		}
		if h.stepsLeft.Add(-1) < 0 {
			return errors.New("killed")
		}
		return nil
	}
	return h
}

func (h *gatedHost) restart(steps int) {
	names, err := h.Naming.NQN()
	rig.Must(h.T, err)
	zvols := zvol.NewOpener(h.Config.Log)
	zvols.Wait, zvols.Open = time.Millisecond, func(link string) (zvol.Device, error) {
		if path.Base(link) == h.broken {
			return zvol.Device{}, fs.ErrNotExist
		}
		return h.kernel.Zvol(link, h.Disk(link).SizeBytes()), nil
	}
	h.Config.Exporters = h.Exporters(h.Config.Log)
	h.Config.Exporters[volume.NVMe] = nvmet.New(nvmet.Config{
		Kernel: h.kernel.Interfaces(), Naming: names, Log: h.Config.Log, RunDir: h.Dir("nvmet"), Zvols: zvols, WithoutAuthentication: true,
	})
	h.stepsLeft.Store(int64(steps))
	h.Start()
}

func (h *gatedHost) connect(n int) (fakenvmet.Answer, int64) {
	c := h.contacts[n]
	return h.kernel.Connect(netip.MustParseAddrPort(c[volume.KeyPortals]), c[volume.KeyNQN], c[volume.KeyInitiator], "")
}

func (h *gatedHost) want(want fakenvmet.Answer) {
	h.T.Helper()
	for n := range h.contacts {
		if got, _ := h.connect(n); got != want {
			h.T.Fatalf("the node of volume %d gets %q, want %q", n, got, want)
		}
	}
}

func (h *gatedHost) reconcileAndWant(want fakenvmet.Answer) {
	h.T.Helper()
	rig.Must(h.T, h.Reconcile(h.T.Context()))
	h.want(want)
}

func TestGateCoversEachStepAfterABoot(t *testing.T) {
	h := newGatedHost(t)
	for steps, isDone := 0, false; !isDone && !t.Failed(); steps++ {
		h.kernel.Reboot()
		h.restart(steps)
		isDone = h.stepsLeft.Load() >= 0
		h.restart(math.MaxInt)
		h.want(fakenvmet.Served)
	}
}

func TestGateCoversEachStepOfADrain(t *testing.T) {
	h := newGatedHost(t)
	for steps, isDone := 0, false; !isDone && steps < 100; steps++ {
		h.stepsLeft.Store(int64(steps))
		isDone = h.DrainPool(false) == nil
		if h.restart(math.MaxInt); steps > 0 {
			h.want(fakenvmet.Retry)
		}
		_, err := h.Mover().UndoDrain(t.Context(), "tank")
		rig.Must(t, err)
		h.reconcileAndWant(fakenvmet.Served)
	}
	rig.Must(t, h.DrainPool(false))
}

// A call publishes a volume as soon as the pool is open, before the other volumes are known.
func TestGateClosesBeforeThePoolOpens(t *testing.T) {
	h := newGatedHost(t)
	h.Config.ZFS = beforeScan{h.Config.ZFS, func() {
		if _, err := h.Publish(t.Context(), rig.To(h.volumes[0], rig.NodeA)); err != nil {
			t.Error(err)
		}
	}}
	h.kernel.Reboot()
	h.restart(math.MaxInt)
	h.want(fakenvmet.Served)
}

type beforeScan struct {
	pool.ZFS
	call func()
}

func (b beforeScan) ScanChildren(ctx context.Context, parent string, found func(zfs.Dataset)) ([]zfs.Dataset, error) {
	b.call()
	return b.ZFS.ScanChildren(ctx, parent, found)
}

func TestGateIgnoresAReconcileFromBeforeTheDrain(t *testing.T) {
	h := newGatedHost(t)
	p := h.Pools().Find("tank")
	before := p.ImportState()
	h.stepsLeft.Store(2)
	if h.DrainPool(false) == nil {
		t.Fatal("the drain was not interrupted")
	}
	h.stepsLeft.Store(math.MaxInt)
	rig.Must(t, h.Publisher().OpenGate(t.Context(), p, volume.NVMe, before))
	h.want(fakenvmet.Retry)
}

func TestGateStaysOpenDuringARestart(t *testing.T) {
	h := newGatedHost(t)
	h.broken = "n2"
	if h.restart(0); h.stepsLeft.Load() != 0 {
		t.Error("the restart changed the kernel")
	}
}

func TestGateCoversATargetThatWasCleared(t *testing.T) {
	h := newGatedHost(t)
	h.kernel.Reboot()
	h.reconcileAndWant(fakenvmet.Served)
}

func TestGateWaitsForABrokenVolumeOnlyBriefly(t *testing.T) {
	h := newGatedHost(t)
	h.kernel.Reboot()
	h.broken = "n2"
	for range 5 {
		h.reconcileAndWant(fakenvmet.Retry)
	}
	h.WantHealth(h.volumes[0].ID, "D ExportIncomplete")
	h.contacts = h.contacts[:2]
	h.reconcileAndWant(fakenvmet.Served)
}

func TestGateFailureStopsOnlyItsProtocol(t *testing.T) {
	h := newGatedHost(t)
	h.kernel.Reboot()
	h.kernel.FirewallError = errors.New("no nftables")
	h.restart(math.MaxInt)
	h.want(fakenvmet.Retry)
	_, err := h.Publish(t.Context(), rig.To(h.volumes[0], rig.NodeA))
	rig.WantKind(t, err, fault.Unavailable, "no nftables", "iSCSI")
	h.MustPublish(rig.To(h.DiskVolume, rig.NodeB))
	h.kernel.FirewallError = nil
	h.reconcileAndWant(fakenvmet.Served)
}

func TestRetriedExpansionReachesAResizer(t *testing.T) {
	h := newGatedHost(t)
	request := rig.Larger(h.volumes[0].ID, 3*rig.GiB, 0)
	h.stepsLeft.Store(0)
	_, _, err := h.Expand(t.Context(), request)
	rig.WantKind(t, err, fault.Unavailable, "killed")
	h.stepsLeft.Store(math.MaxInt)
	_, _, err = h.Expand(t.Context(), request)
	if _, size := h.connect(0); err != nil || size != 3*rig.GiB {
		t.Errorf("the disk has %d bytes: %v", size, err)
	}
}
