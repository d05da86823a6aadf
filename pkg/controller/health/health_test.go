package health_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

func TestHealthOfHealthyVolume(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		e.WantHealth(v.ID)
		e.MustPublish(rig.To(v, rig.NodeA))
		e.WantHealth(v.ID)
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
		e.WantHealth(v.ID)
	})
}

func TestHealthOfMissingVolume(t *testing.T) {
	e := rig.New(t)
	for _, id := range []string{"tank/none", "nopool/v", "../v"} {
		_, err := e.Health(t.Context(), id)
		rig.WantKind(t, err, fault.NotFound)
	}
	rig.Must(t, e.Pool.Make(rig.Parent+"/foreign"))
	_, err := e.Health(t.Context(), "tank/foreign")
	rig.WantKind(t, err, fault.NotFound)
}

func TestHealthFollowsThePool(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	e.Pool.SetState("DEGRADED")
	e.WantHealth(v.ID, "D PoolDegraded")
	rig.Must(t, e.Reconcile(t.Context())) // so that the volume is known
	for state, want := range map[string]string{"FAULTED": "I PoolUnavailable", "": "I PoolUnavailable", "DEGRADED": "D PoolDegraded"} {
		e.Pool.SetState(state)
		e.WantHealth(v.ID, want)
	}
	e.Pool.SetState("ONLINE")
	for name, suspend := range map[string]func(){"it refuses": e.Pool.SuspendRefusing, "it hangs": e.Pool.Suspend} {
		t.Log(name)
		suspend()
		e.WantHealth(v.ID, "I PoolSuspended")
		_, err := e.Health(t.Context(), "tank/none")
		rig.WantKind(t, err, fault.Unavailable, "suspended", "zpool clear")
		e.Pool.Resume()
		e.WantHealth(v.ID)
	}
}

// The volumes of a pool that was never listed are unknown.
func TestHealthOfAPoolThatWasNeverThere(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", volume.NFS))
	e.Pool.SuspendRefusing()
	e.Start()
	_, err := e.Health(t.Context(), "tank/v")
	rig.WantKind(t, err, fault.Unavailable)
	_, _, err = e.ListHealth(t.Context(), 0, "")
	rig.WantKind(t, err, fault.Unavailable, "suspended")
}

// A missing key is reported even if it has made the pool unusable since startup.
func TestHealthWithoutTheKey(t *testing.T) {
	for _, at := range []string{rig.Parent, "tank/csi/v"} {
		e := rig.New(t)
		v := e.MustCreate(rig.Request("v", volume.ISCSI))
		rig.Must(t, e.Pool.Encrypt(at))
		e.WantHealth(v.ID)
		if at == rig.Parent {
			rig.Must(t, e.Pool.UnmountByHand(rig.Parent))
		}
		rig.Must(t, e.Pool.LockKey(at))
		e.WantHealth(v.ID, "I EncryptionKeyMissing")
		e.Start()
		e.WantHealth(v.ID, "I EncryptionKeyMissing")
	}
}

func TestHealthOfMounts(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	rig.Must(t, e.Pool.UnmountByHand(rig.Parent+"/v"))
	e.WantHealth(v.ID) // the next publish mounts it
	e.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, e.Pool.UnmountByHand(rig.Parent+"/v"))
	e.WantHealth(v.ID, "I NotMounted")
	rig.Must(t, e.Pool.MountByHand(rig.Parent+"/v", e.Dir("elsewhere")))
	e.WantHealth(v.ID, "I MountedElsewhere")
}

func TestHealthOfExports(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		r := rig.Request("v", protocol)
		r.Capabilities = []volume.Capability{rig.Mounted(volume.MultiNodeReaderOnly)}
		v := e.MustCreate(r)
		for _, node := range []string{rig.NodeA, rig.NodeB} {
			p := rig.To(v, node)
			p.Capability = rig.Mounted(volume.MultiNodeReaderOnly)
			e.MustPublish(p)
		}
		e.WantHealth(v.ID)
		dropOne(e, protocol)
		e.WantHealth(v.ID, "D NotExported")
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantHealth(v.ID)
		rig.Must(t, e.LoseConfigfs(t.Context()))
		rig.Must(t, e.LoseExports(true))
		e.WantHealth(v.ID, "I NotExported")
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantHealth(v.ID)
	})
}

// dropOne revokes the second node's access without going through the driver.
func dropOne(e *rig.Env, protocol string) {
	e.T.Helper()
	x := e.Exporters(storage.Quiet())[protocol]
	list, err := x.List(e.T.Context())
	rig.Must(e.T, err)
	v := export.Volume{ID: "tank/v", UUID: list[0].UUID}
	name, addr, _ := strings.Cut(rig.NodeA, "@")
	g := export.Grant{Node: name, Addresses: []netip.Addr{netip.MustParseAddr(addr)}, ReadOnly: true}
	if protocol == volume.NFS {
		v.Source, v.Squash.Mode = e.Dir("tank/csi/v"), "none"
	} else {
		v.Source, v.SizeBytes = "/dev/zvol/"+rig.Parent+"/v", rig.GiB
		v.Portals = []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr(rig.Address), 3260)}
		c := chap.Derive(chap.NodeKey(e.Config.MasterKey, g.Node), g.Node, v.UUID)
		g.CHAP = &c
		g.Publication, _ = e.Naming.PublicationOf(list[0].Clients[0], name)
	}
	v.Grants = []export.Grant{g}
	rig.Must(e.T, x.Ensure(e.T.Context(), v))
}

func TestHealthWithoutACHAPPair(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.Pools[0].CHAP = volume.CHAPSecrets })
	v := e.MustCreate(rig.Request("v", volume.ISCSI))
	p := rig.To(v, rig.NodeA)
	p.Secrets = map[string]string{"node.session.auth.username": "u", "node.session.auth.password": "sixteen-letters!"}
	e.MustPublish(p)
	e.WantHealth(v.ID)
	files, err := filepath.Glob(filepath.Join(e.Dir("chap"), "*"))
	rig.Must(t, err)
	for _, f := range files {
		rig.Must(t, os.RemoveAll(f))
	}
	e.WantHealth(v.ID, "I CHAPPairMissing")
}

func TestHealthOfDamagedVolume(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	rig.Must(t, e.Pool.Put(rig.Parent+"/v", "tarn:request", "{"))
	e.WantHealth(v.ID, "I PropertiesUnreadable")
}

func TestHealthOfAServerThatIsDown(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	w := e.MustCreate(rig.Request("w", volume.ISCSI))
	e.MustPublish(rig.To(v, rig.NodeA))
	e.MustPublish(rig.To(w, rig.NodeA))
	e.Config.Exporters = e.Exporters(e.Config.Log)
	e.Config.Exporters[volume.NFS] = rig.DownExporter{}
	e.Start()
	e.WantHealth(v.ID, "I ServerUnavailable")
	e.WantHealth(w.ID)
	delete(e.Config.Exporters, volume.NFS)
	e.Start()
	e.WantHealth(v.ID, "I ServerUnavailable")
	e.WantHealth(w.ID)
}

// The listing is paged, and its cost is two commands, whatever the number of
// volumes.
func TestListHealth(t *testing.T) {
	e := rig.New(t)
	for k := range 5 {
		e.MustPublish(rig.To(e.MustCreate(rig.Request(fmt.Sprint("v", k), volume.NFS)), rig.NodeA))
	}
	rig.Must(t, e.Pool.UnmountByHand(rig.Parent+"/v1"))
	rig.Must(t, e.Pool.UnmountByHand(rig.Parent+"/v3"))
	commands := 0
	e.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb != "mounts" {
			commands++
		}
	})
	list, next, err := e.ListHealth(t.Context(), 1, "")
	rig.Must(t, err)
	if commands != 2 {
		t.Errorf("%d commands", commands)
	}
	if len(list) != 1 || list[0].VolumeID != "tank/v1" || next == "" {
		t.Fatalf("%+v, %q", list, next)
	}
	list, next, err = e.ListHealth(t.Context(), 1, next)
	rig.Must(t, err)
	if len(list) != 1 || list[0].VolumeID != "tank/v3" || next != "" {
		t.Fatalf("%+v, %q", list, next)
	}
	_, _, err = e.ListHealth(t.Context(), 0, "no token")
	rig.WantKind(t, err, fault.Aborted)
	_, _, err = e.ListHealth(t.Context(), -1, "")
	rig.WantKind(t, err, fault.Invalid)
}

// Health does not inspect another driver's parent.
func TestHealthOfAForeignParent(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", volume.NFS))
	e.Config.Driver = "another.driver"
	e.Start()
	_, err := e.Health(t.Context(), "tank/v")
	rig.WantKind(t, err, fault.Precondition)
	_, _, err = e.ListHealth(t.Context(), 0, "")
	rig.WantKind(t, err, fault.Precondition)
}
