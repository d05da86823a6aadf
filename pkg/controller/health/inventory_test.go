package health_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// lines summarizes each entry: volume, export, clients, snapshots and conditions.
func lines(list []report.Entry) []string {
	var got []string
	for _, v := range list {
		clients := []string{}
		for _, c := range v.Clients {
			clients = append(clients, rig.NodeOf(c))
		}
		line := v.ID + " " + v.Export + " " + strings.Join(clients, ",")
		if len(v.Conditions) > 0 {
			line += " " + strings.Join(rig.ConditionWords(v.Conditions), ",")
		}
		got = append(got, line)
	}
	return got
}

func wantInventory(e *rig.Env, want ...string) []report.Entry {
	e.T.Helper()
	list, err := e.PassiveService().Observer().Inventory(e.T.Context())
	rig.Must(e.T, err)
	if diff := cmp.Diff(want, lines(list)); diff != "" {
		e.T.Errorf("the inventory differs (-want +got)\n%s", diff)
	}
	return list
}

// The inventory shows the actual exports, not the desired exports.
func TestInventoryShowsActualExports(t *testing.T) {
	for protocol, clients := range map[string][2]string{volume.NFS: {"192.0.2.21", "192.0.2.22"}, volume.ISCSI: {"worker-a", "worker-b"}} {
		e := rig.New(t)
		r := rig.Request("v", protocol)
		r.Capabilities = []volume.Capability{rig.Mounted(volume.MultiNodeReaderOnly)}
		v := e.MustCreate(r)
		wantInventory(e, "tank/v none ")
		for _, node := range []string{rig.NodeA, rig.NodeB} {
			p := rig.To(v, node)
			p.Capability = rig.Mounted(volume.MultiNodeReaderOnly)
			e.MustPublish(p)
		}
		list := wantInventory(e, "tank/v open "+clients[0]+","+clients[1])
		if want := []string{rig.NodeA, rig.NodeB}; !slices.Equal(list[0].PublishedTo, want) {
			t.Errorf("published to %q", list[0].PublishedTo)
		}
		dropOne(e, protocol)
		wantInventory(e, "tank/v partly "+clients[0]+" D NotExported")
		rig.Must(t, e.Reconcile(t.Context()))
		rig.Must(t, e.LoseConfigfs(t.Context()))
		rig.Must(t, e.LoseExports(false))
		wantInventory(e, "tank/v missing  I NotExported")
		rig.Must(t, e.Reconcile(t.Context()))
		// Removing the publications by hand leaves a stray export.
		for _, node := range []string{"worker-a", "worker-b"} {
			rig.Must(t, e.Pool.Inherit(t.Context(), rig.Parent+"/v", "tarn:node."+node))
		}
		wantInventory(e, "tank/v stray "+clients[0]+","+clients[1])
		rig.Must(t, e.Unpublish(t.Context(), v.ID, ""))
		wantInventory(e, "tank/v none ")
	}
}

// The inventory reports used space, and counts own and foreign snapshots separately.
func TestInventoryCounts(t *testing.T) {
	e := rig.New(t)
	r := rig.Request("v", volume.NFS)
	for key, value := range map[string]string{"name": "claim", "namespace": "shop"} {
		r = rig.With(r, "csi.storage.k8s.io/pvc/"+key, value)
	}
	v := e.MustCreate(r)
	e.MustCreate(rig.Request("w", volume.ISCSI))
	rig.Must(t, e.Pool.Write(rig.Parent+"/v", 5<<20))
	e.MustSnapshot("s", v.ID)
	rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@backup"))
	rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@backup-2"))
	rig.Must(t, e.Pool.Make(rig.Parent+"/foreign"))
	commands := 0
	e.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb != "mounts" {
			commands++
		}
	})
	list, err := e.PassiveService().Observer().Inventory(t.Context())
	rig.Must(t, err)
	if commands != 3 {
		t.Errorf("%d commands", commands)
	}
	if len(list) != 2 {
		t.Fatalf("%+v", list)
	}
	if e := list[0]; e.Snapshots != 1 || e.ForeignSnapshots != 2 || e.SizeBytes != rig.GiB || e.UsedBytes < 5<<20 || e.Owner.String() != "shop/claim" || e.Protocol != volume.NFS {
		t.Errorf("%+v", e)
	}
	if e := list[1]; e.Snapshots != 0 || e.SizeBytes != rig.GiB || e.UsedBytes >= 5<<20 || e.Owner.String() != "" {
		t.Errorf("%+v", e)
	}
	raw, err := json.Marshal(list[1])
	rig.Must(t, err)
	if want := `"publishedTo":[],"export":"none","clients":[],"conditions":[]`; !strings.Contains(string(raw), want) {
		t.Errorf("%s does not hold %s", raw, want)
	}
}

// Damaged volumes are listed, and an unavailable pool is reported as an error.
func TestInventoryOfDamagedVolumes(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	e.MustCreate(rig.Request("w", volume.NFS))
	e.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, e.Pool.Put(rig.Parent+"/w", "tarn:request", "{"))
	rig.Must(t, e.Pool.UnmountByHand(rig.Parent+"/w"))
	wantInventory(e, "tank/v open 192.0.2.21", "tank/w unknown  I PropertiesUnreadable")
	e.Config.Exporters = e.Exporters(storage.Quiet())
	e.Config.Exporters[volume.NFS] = rig.DownExporter{}
	wantInventory(e, "tank/v unknown  I ServerUnavailable", "tank/w unknown  I PropertiesUnreadable")
	e.Config.Exporters = nil
	for _, state := range []string{"", "FAULTED"} {
		e.Pool.SetState(state)
		list, err := e.PassiveService().Observer().Inventory(t.Context())
		rig.WantKind(t, err, fault.Unavailable)
		if len(list) > 0 {
			t.Errorf("%+v", list)
		}
	}
	e.Pool.SetState("ONLINE")
	e.Config.Driver = "another.driver"
	_, err := e.PassiveService().Observer().Inventory(t.Context())
	rig.WantKind(t, err, fault.Precondition, "belongs to driver")
}

// The inventory neither claims a parent nor changes an export.
func TestInventoryChangesNothing(t *testing.T) {
	e := rig.New(t)
	rig.Must(t, e.Pool.Inherit(t.Context(), rig.Parent, "tarn:driver"))
	rig.Must(t, e.Close())
	rig.Must(t, e.LoseConfigfs(t.Context()))
	before := e.Pool.Names()
	wantInventory(e)
	d, err := e.Pool.Get(t.Context(), rig.Parent)
	rig.Must(t, err)
	if _, claimed := d.Own("tarn:driver"); claimed || !slices.Equal(before, e.Pool.Names()) {
		t.Error("the pool has changed")
	}
	rig.Must(t, e.PassiveService().Close())
}

func TestTheDaemonListsOnePool(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", volume.NFS)), rig.NodeA))
	list, err := e.Observer().PoolInventory(t.Context(), "tank")
	if got := lines(list); err != nil || !slices.Equal(got, []string{"tank/v open 192.0.2.21"}) {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := e.Observer().PoolInventory(t.Context(), "other"); err == nil {
		t.Error("an unknown pool counts as empty")
	}
}
