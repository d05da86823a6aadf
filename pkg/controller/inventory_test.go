package controller_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// look returns a second, passive service on the same host.
func (e *env) look() *controller.Service {
	e.t.Helper()
	cfg := e.cfg
	cfg.MasterKey = nil
	if cfg.Exporters == nil {
		cfg.Exporters = e.Exporters(storage.Quiet())
	}
	s, err := controller.New(cfg)
	must(e.t, err)
	return s
}

// lines summarizes each entry: volume, export, clients, snapshots and conditions.
func lines(list []report.Entry) []string {
	var got []string
	for _, v := range list {
		clients := []string{}
		for _, c := range v.Clients {
			clients = append(clients, c[strings.LastIndexByte(c, ':')+1:])
		}
		line := v.ID + " " + v.Export + " " + strings.Join(clients, ",")
		if len(v.Conditions) > 0 {
			line += " " + strings.Join(words(v.Conditions), ",")
		}
		got = append(got, line)
	}
	return got
}

func (e *env) wantInventory(want ...string) []report.Entry {
	e.t.Helper()
	list, err := e.look().Observer().Inventory(e.t.Context())
	must(e.t, err)
	if diff := cmp.Diff(want, lines(list)); diff != "" {
		e.t.Errorf("the inventory differs (-want +got)\n%s", diff)
	}
	return list
}

// The inventory shows the actual exports, not the desired exports.
func TestInventoryShowsActualExports(t *testing.T) {
	for protocol, clients := range map[string][2]string{volume.NFS: {"192.0.2.21", "192.0.2.22"}, volume.ISCSI: {"worker-a", "worker-b"}} {
		e := newEnv(t)
		r := request("v", protocol)
		r.Capabilities = []volume.Capability{mounted(volume.MultiNodeReaderOnly)}
		v := e.create(r)
		e.wantInventory("tank/v none ")
		for _, node := range []string{nodeA, nodeB} {
			p := to(v, node)
			p.Capability = mounted(volume.MultiNodeReaderOnly)
			e.publish(p)
		}
		list := e.wantInventory("tank/v open " + clients[0] + "," + clients[1])
		if want := []string{nodeA, nodeB}; !slices.Equal(list[0].PublishedTo, want) {
			t.Errorf("published to %q", list[0].PublishedTo)
		}
		e.dropOne(protocol)
		e.wantInventory("tank/v partly " + clients[0] + " D NotExported")
		must(t, e.Reconcile(t.Context()))
		must(t, e.LoseConfigfs(t.Context()))
		must(t, e.LoseExports(false))
		e.wantInventory("tank/v missing  I NotExported")
		must(t, e.Reconcile(t.Context()))
		// Removing the publications by hand leaves a stray export.
		for _, node := range []string{"worker-a", "worker-b"} {
			must(t, e.Pool.Inherit(t.Context(), parent+"/v", "tarn:node."+node))
		}
		e.wantInventory("tank/v stray " + clients[0] + "," + clients[1])
		must(t, e.Unpublish(t.Context(), v.ID, ""))
		e.wantInventory("tank/v none ")
	}
}

// The inventory reports used space, and counts own and foreign snapshots separately.
func TestInventoryCounts(t *testing.T) {
	e := newEnv(t)
	r := request("v", volume.NFS)
	for key, value := range map[string]string{"name": "claim", "namespace": "shop"} {
		r = with(r, "csi.storage.k8s.io/pvc/"+key, value)
	}
	v := e.create(r)
	e.create(request("w", volume.ISCSI))
	must(t, e.Pool.Write(parent+"/v", 5<<20))
	e.snapshot("s", v.ID)
	must(t, e.Pool.TakeSnapshot(parent+"/v@backup"))
	must(t, e.Pool.TakeSnapshot(parent+"/v@backup-2"))
	must(t, e.Pool.Make(parent+"/foreign"))
	commands := 0
	e.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb != "mounts" {
			commands++
		}
	})
	list, err := e.look().Observer().Inventory(t.Context())
	must(t, err)
	if commands != 3 {
		t.Errorf("%d commands", commands)
	}
	if len(list) != 2 {
		t.Fatalf("%+v", list)
	}
	if e := list[0]; e.Snapshots != 1 || e.ForeignSnapshots != 2 || e.SizeBytes != gib || e.UsedBytes < 5<<20 || e.Owner.String() != "shop/claim" || e.Protocol != volume.NFS {
		t.Errorf("%+v", e)
	}
	if e := list[1]; e.Snapshots != 0 || e.SizeBytes != gib || e.UsedBytes >= 5<<20 || e.Owner.String() != "" {
		t.Errorf("%+v", e)
	}
	raw, err := json.Marshal(list[1])
	must(t, err)
	if want := `"publishedTo":[],"export":"none","clients":[],"conditions":[]`; !strings.Contains(string(raw), want) {
		t.Errorf("%s does not hold %s", raw, want)
	}
}

// Damaged volumes are listed, and an unavailable pool is reported as an error.
func TestInventoryOfDamagedVolumes(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", volume.NFS))
	e.create(request("w", volume.NFS))
	e.publish(to(v, nodeA))
	must(t, e.Pool.Put(parent+"/w", "tarn:request", "{"))
	must(t, e.Pool.UnmountByHand(parent+"/w"))
	e.wantInventory("tank/v open 192.0.2.21", "tank/w unknown  I PropertiesUnreadable")
	e.cfg.Exporters = e.Exporters(storage.Quiet())
	e.cfg.Exporters[volume.NFS] = down{}
	e.wantInventory("tank/v unknown  I ServerUnavailable", "tank/w unknown  I PropertiesUnreadable")
	e.cfg.Exporters = nil
	for _, state := range []string{"", "FAULTED"} {
		e.Pool.SetState(state)
		list, err := e.look().Observer().Inventory(t.Context())
		wantKind(t, err, fault.Unavailable)
		if len(list) > 0 {
			t.Errorf("%+v", list)
		}
	}
	e.Pool.SetState("ONLINE")
	e.cfg.Driver = "another.driver"
	_, err := e.look().Observer().Inventory(t.Context())
	wantKind(t, err, fault.Precondition, "belongs to driver")
}

// The inventory neither claims a parent nor changes an export.
func TestInventoryChangesNothing(t *testing.T) {
	e := newEnv(t)
	must(t, e.Pool.Inherit(t.Context(), parent, "tarn:driver"))
	must(t, e.Close())
	must(t, e.LoseConfigfs(t.Context()))
	before := e.Pool.Names()
	e.wantInventory()
	d, err := e.Pool.Get(t.Context(), parent)
	must(t, err)
	if _, claimed := d.Own("tarn:driver"); claimed || !slices.Equal(before, e.Pool.Names()) {
		t.Error("the pool has changed")
	}
	must(t, e.look().Close())
}
