package localaccess_test

import (
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/localonly"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestNetworkServesWhatALocalMountCannot(t *testing.T) {
	for reason, change := range map[string]func(*host, *publish.Request){
		"worker-b is not the storage host": func(_ *host, r *publish.Request) { r.NodeID = "worker-b@" + rig.Address },
		"worker-a is not the storage host": func(_ *host, r *publish.Request) { r.NodeID = "worker-a@192.0.2.99" },
		"several nodes":                    func(_ *host, r *publish.Request) { r.Capability.Mode = volume.MultiNodeMultiWriter },
		`option "sync"`:                    func(_ *host, r *publish.Request) { r.Capability.MountFlags = []string{"hard,sync"} },
		"old kernel":                       func(h *host, _ *publish.Request) { h.obstacle = "old kernel" },
		"failover": func(h *host, _ *publish.Request) {
			h.Pools().Find("tank").Failover = &pool.Failover{CheckImport: func() error { return nil }}
		},
		"was not running": func(h *host, _ *publish.Request) { rig.Must(h.T, h.node.Close()) },
		"squash":          func(h *host, _ *publish.Request) { h.DeleteAll("near"); h.create(volume.NFS, "squash", "root") },
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			h := newHost(t)
			r := rig.To(h.create(volume.NFS), rig.NodeA)
			change(h, &r)
			h.MustPublish(r)
			h.wantWay(report.WayNetwork, reason)
		})
	}
}

func TestWayChangesOnlyWithTheNextAttachment(t *testing.T) {
	h := newHost(t)
	r := rig.To(h.create(volume.NFS, "localAccess", "no"), rig.NodeA)
	for _, isOn := range []bool{true, false} {
		before := h.MustPublish(r)
		rig.Must(t, h.Modify(t.Context(), volumeID, map[string]string{"LocalAccess": fmt.Sprint(isOn)}))
		if after := h.MustPublish(r); !maps.Equal(before, after) || (after[volume.KeyDataset] == "") != isOn {
			t.Errorf("the context was %v, and is %v", before, after)
		}
		h.unpublish()
	}
}

func TestLocalUserKeepsItsVolume(t *testing.T) {
	losePublication := func(h *host) { rig.Must(h.T, h.Config.ZFS.Inherit(h.T.Context(), dataset, "tarn:node.worker-a")) }
	turnOff := func(h *host) {
		rig.Must(h.T, h.Modify(h.T.Context(), volumeID, map[string]string{"localAccess": "false"}))
	}
	for name, losses := range map[string][]func(*host){
		"only the publication is left": {turnOff, (*host).loseGrant},
		"only the grant is left":       {turnOff, losePublication},
		"only the parameter is left":   {losePublication, (*host).loseGrant},
		"damaged":                      {func(h *host) { rig.Must(h.T, h.Pool.Put(dataset, "tarn:node.worker-a", "{")) }},
	} {
		for _, protocol := range volume.DefaultProtocols() {
			t.Run(name+"/"+protocol, func(t *testing.T) {
				h := newHost(t)
				v := h.startPod(protocol)
				for _, lose := range losses {
					lose(h)
				}
				rig.WantKind(t, h.Unpublish(t.Context(), v.ID, rig.NodeA), fault.Precondition, pod)
				_, err := h.Publish(t.Context(), rig.To(v, rig.NodeB))
				rig.WantKind(t, err, fault.Precondition)
				rig.WantKind(t, h.Delete(t.Context(), v.ID), fault.Precondition)
				rig.Must(t, h.Publisher().ForceUnpublish(t.Context(), v.ID, rig.NodeA))
				h.MustPublish(rig.To(v, rig.NodeB))
			})
		}
	}
}

func TestRollbackRefusesAnUnrecordedUser(t *testing.T) {
	h := newHost(t)
	h.MustSnapshot("before", h.create(volume.NFS).ID)
	h.pods[volumeID] = []string{pod}
	plan, err := h.Reverter().Plan(t.Context(), rollback.Target{VolumeID: volumeID, Snapshot: "before"})
	if !strings.Contains(fmt.Sprint(plan), pod) {
		t.Errorf("got %+v, %v", plan, err)
	}
}

func TestAnotherNodesUnpublishLeavesThePod(t *testing.T) {
	h := newHost(t)
	rig.Must(t, h.Publisher().ForceUnpublish(t.Context(), h.startPod(volume.NFS).ID, rig.NodeB))
	h.wantWay(report.WayLocal, "")
}

func TestOnlyTheMarkedSyncIsRemoved(t *testing.T) {
	h := newHost(t)
	v := h.create(volume.ISCSI)
	attach := func(node, want string) {
		t.Helper()
		h.unpublish()
		h.MustPublish(rig.To(v, node))
		h.wantOwnSync(want)
	}
	attach(rig.NodeA, "")
	attach(rig.NodeB, "always")
	attach(rig.NodeA, "")
	attach(rig.NodeB, "always")

	rig.Must(t, h.Config.ZFS.Inherit(t.Context(), dataset, "sync")) // as after an interrupted `zfs set`
	h.MustPublish(rig.To(v, rig.NodeB))
	h.wantOwnSync("always")

	rig.Must(t, h.Pool.Put(rig.Parent, "sync", "disabled"))
	attach(rig.NodeA, "always")
	rig.Must(t, h.Pool.Put(rig.Parent, "sync", "standard"))

	rig.Must(t, h.Modify(t.Context(), v.ID, map[string]string{"zfs.sync": "always"}))
	attach(rig.NodeA, "always")
}

func TestPublicationSurvivesARebootButNotAMove(t *testing.T) {
	h := newHost(t)
	v := h.startPod(volume.ISCSI)
	clear(h.pods)
	h.loseGrant()
	h.WantHealth(v.ID, "I NotExported")
	h.Start()
	h.wantWay(report.WayLocal, "")

	h.id = "renamed"
	h.Start()
	h.wantWay(report.WayLocal, "")

	h.loseGrant()
	h.Start()
	h.wantWay("", "")
	h.MustPublish(rig.To(v, rig.NodeB))
	h.wantOwnSync("always")
}

func TestDrainRefusesBeforeItPauses(t *testing.T) {
	h := newHost(t)
	h.startPod(volume.NFS)
	rig.WantKind(t, h.DrainPool(false), fault.Precondition, pod, "not drained")
	h.loseGrant()
	rig.WantKind(t, h.DrainPool(false), fault.Precondition, pod, "not drained")
	if h.Pools().Find("tank").ImportState().Drained || len(h.pods) == 0 {
		t.Error("the refused drain has had an effect")
	}
}

func TestDemotionKillsLocalPods(t *testing.T) {
	h := newHost(t)
	h.startPod(volume.ISCSI)
	if rig.Must(t, h.Mover().Withdraw(t.Context(), h.Pools().Find("tank"))); len(h.pods) > 0 {
		t.Error("the pod still writes to the old copy")
	}
}

func TestLocalOnlyHostServesOnlyItself(t *testing.T) {
	h := newHost(t)
	v := h.create(volume.NFS, "localAccess", "false")
	h.MustPublish(rig.To(v, rig.NodeB))
	h.local.IsOnlyWay, h.Config.Exporters = true, map[string]export.Exporter{volume.NFS: localonly.Exporter{}}
	h.Config.NodeNetworks = []netip.Prefix{netip.MustParsePrefix("192.0.2.22/32")}
	h.Start()
	rig.WantKind(t, h.Unpublish(t.Context(), v.ID, rig.NodeB), fault.Precondition, "turn localOnly off")
	rig.Must(t, h.Publisher().ForceUnpublish(t.Context(), v.ID, rig.NodeB))

	r := rig.To(v, rig.NodeB)
	r.Capability.Mode = volume.MultiNodeMultiWriter
	_, err := h.Publish(t.Context(), r)
	rig.WantKind(t, err, fault.Precondition, "localOnly", "worker-b is not the storage host")
	r.NodeID = rig.NodeA
	h.MustPublish(r)
	h.wantWay(report.WayLocal, "")

	h.local.IsOnlyWay, h.Config.Exporters, r.NodeID = false, nil, rig.NodeB
	h.Start()
	_, err = h.Publish(t.Context(), r)
	rig.WantKind(t, err, fault.Precondition, "published to node worker-a")
}

func TestNodeAccessReportsALocalMountUnderEachNodeName(t *testing.T) {
	h := newHost(t)
	v := h.create(volume.NFS)
	h.MustPublish(rig.To(v, rig.NodeA))
	for _, node := range []string{"worker-a", "renamed"} {
		if got, err := h.Publisher().NodeAccess(t.Context(), v.ID, node); !got.IsLocal || err != nil {
			t.Errorf("%s has %+v, %v", node, got, err)
		}
	}
}
