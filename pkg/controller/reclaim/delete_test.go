package reclaim_test

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// A volume with dependents becomes a tombstone, which frees its name.
func TestDeleteWithForeignSnapshot(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		first := e.MustCreate(rig.Request("v", protocol))
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@backup"))
		rig.Must(t, e.Delete(t.Context(), first.ID))
		tombstones := e.Datasets()
		if len(tombstones) != 2 || !strings.HasPrefix(tombstones[0], ".tombstones/v.") || tombstones[1] != tombstones[0]+"@backup" {
			t.Fatalf("datasets are %q", tombstones)
		}
		list, _, err := e.List(t.Context(), 0, "")
		rig.Must(t, err)
		if len(list) != 0 {
			t.Errorf("it is still listed: %+v", list)
		}
		_, err = e.Publish(t.Context(), rig.To(first, rig.NodeA))
		rig.WantKind(t, err, fault.NotFound)
		// A new volume with the same name can also become a tombstone.
		e.MustCreate(rig.Request("v", protocol))
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@backup"))
		rig.Must(t, e.Delete(t.Context(), first.ID))
		if n := len(e.Datasets()); n != 4 {
			t.Errorf("datasets are %q", e.Datasets())
		}
		e.Start()
		e.WantOpened()
	})
}

// Deleting a busy volume fails and changes nothing.
func TestDeleteBusy(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	end, err := e.Pool.HoldOpen(rig.Parent + "/v")
	rig.Must(t, err)
	rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "still in use")
	e.WantDatasets("v")
	end()
	rig.Must(t, e.Delete(t.Context(), v.ID))
	e.WantDatasets()
}

// A client's stale NFS state blocks deletion only if the client has another NFS publication.
// An iSCSI publication does not count.
func TestDeleteHeldByFilesystemClients(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	other := e.MustCreate(rig.Request("other", "nfs"))
	e.MustPublish(rig.To(other, rig.NodeB))
	disk := e.MustCreate(rig.Request("disk", "iscsi"))
	e.MustPublish(rig.To(disk, rig.NodeB))
	_, err := e.Pool.HoldNFS(rig.Parent+"/v", netip.MustParseAddr("192.0.2.22"), "file")
	rig.Must(t, err)
	rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "192.0.2.22", "file")
	rig.Must(t, e.Unpublish(t.Context(), other.ID, rig.NodeB))
	rig.Must(t, e.Delete(t.Context(), v.ID))
	e.WantDatasets("disk", "other")
}

// Right after startup, the publication cache is still empty.
func TestDeleteHeldByFilesystemClientsBeforeTheFirstReconcile(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	e.MustPublish(rig.To(e.MustCreate(rig.Request("other", "nfs")), rig.NodeB))
	_, err := e.Pool.HoldNFS(rig.Parent+"/v", netip.MustParseAddr("192.0.2.22"), "file")
	rig.Must(t, err)
	rig.Must(t, e.Close())
	cfg := e.Config
	cfg.Exporters = e.Exporters(storage.Quiet())
	s, err := controller.New(cfg)
	rig.Must(t, err)
	e.Service = s
	rig.Must(t, e.Pools().OpenFor(t.Context(), v.ID))
	rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "192.0.2.22", "file")
}

// C55: ids that name no volume delete nothing.
func TestDeleteOfOddIDs(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	rig.Must(t, e.Pool.Make(rig.Parent+"/foreign"))
	rig.Must(t, e.Pool.Make(rig.Parent+"/v2/below"))
	before := e.Pool.Names()
	for _, id := range []string{
		"/", "tank", "tank/", "tank//", "tank/.", "tank/..", "tank/../csi", "tank/./v", "tank/v/", "/tank/v", "tank/csi", "tank/csi/v", "tank/v@",
		"tank/v@x", "tank/%", "tank/*", "tank/v ", " tank/v", "tank/v\n", "tank/v\x00", "TANK/v", "tank/-r", "-r", "tank/foreign", "tank/v2", "tank/v2/below",
		"tank/.tombstones", strings.Repeat("a", 300), "tank/" + strings.Repeat("v", 49), "other/v",
	} {
		if err := e.Delete(t.Context(), id); err != nil {
			t.Errorf("%q: %v", id, err)
		}
	}
	if after := e.Pool.Names(); strings.Join(before, " ") != strings.Join(after, " ") {
		t.Errorf("before %q, after %q", before, after)
	}
}

// C17: without the encryption key, calls fail but the volume is not lost.
func TestKeyNotLoaded(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	rig.Must(t, e.Pool.UnmountByHand(rig.Parent+"/v"))
	rig.Must(t, e.Pool.LockKey(rig.Parent+"/v"))
	_, err := e.Create(t.Context(), rig.Request("v", "nfs"))
	rig.WantKind(t, err, fault.Precondition, "zfs load-key")
	_, err = e.Publish(t.Context(), rig.To(v, rig.NodeA))
	rig.WantKind(t, err, fault.Precondition, "zfs load-key")
	rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "zfs load-key")
	e.WantDatasets("v")
	rig.Must(t, e.Pool.Encrypt(rig.Parent+"/v"))
	e.MustPublish(rig.To(v, rig.NodeA))
	e.WantOpened("v 192.0.2.21 rw")
}

// A volume with invalid properties can be listed and deleted, and does not affect other
// volumes.
func TestBrokenVolume(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	good := e.MustCreate(rig.Request("w", "nfs"))
	rig.Must(t, e.Pool.Put(rig.Parent+"/v", "tarn:request", "{"))
	_, err := e.Publish(t.Context(), rig.To(v, rig.NodeA))
	rig.WantKind(t, err, fault.Precondition, "tarn:request")
	_, err = e.Create(t.Context(), rig.Request("v", "nfs"))
	rig.WantKind(t, err, fault.Precondition, "tarn:request")
	e.MustPublish(rig.To(good, rig.NodeA))
	rig.Must(t, e.LoseExports(false))
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantOpened("w 192.0.2.21 rw")
	list, _, err := e.List(t.Context(), 0, "")
	rig.Must(t, err)
	if len(list) != 2 {
		t.Errorf("%d volumes are listed", len(list))
	}
	rig.Must(t, e.Delete(t.Context(), v.ID))
	e.DiscardDamaged("tarn:request")
	e.WantDatasets("w")
}

// If two volumes map to the same tombstone name, the second is not moved.
func TestDeleteWhereATombstoneIsInTheWay(t *testing.T) {
	e := rig.New(t)
	for n := range 2 {
		e.MustCreate(rig.Request("v", "nfs"))
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@theirs"))
		rig.Must(t, e.Pool.Put(rig.Parent+"/v", "tarn:uuid", "none"))
		if err := e.Delete(t.Context(), "tank/v"); (err == nil) != (n == 0) {
			t.Errorf("volume %d: %v", n, err)
		}
	}
	e.WantDatasets(".tombstones/v", ".tombstones/v@theirs", "v", "v@theirs")
}

// A volume that no node could mount is neither created nor published.
func TestMountpointThatNoNodeCanMount(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	rig.Must(t, e.Pool.UnmountByHand(rig.Parent+"/v"))
	rig.Must(t, e.Pool.Put(rig.Parent, "mountpoint", e.Dir("my data")))
	e.Start()
	_, err := e.Publish(t.Context(), rig.To(v, rig.NodeA))
	rig.WantKind(t, err, fault.Precondition, "my data", "set a mountpoint")
	_, err = e.Create(t.Context(), rig.Request("w", "nfs"))
	rig.WantKind(t, err, fault.Precondition, "my data", "set a mountpoint")
	e.WantDatasets("v")
	e.MustCreate(rig.Request("disk", "iscsi"))
}

// ZFS cannot move a dataset while an ancestor's quota is exceeded.
func TestDeleteWhereAQuotaIsExceeded(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	rig.Must(t, e.Pool.Put(rig.Parent, "quota", "8388608"))
	if err := e.Pool.Write(rig.Parent+"/v", 16<<20); err == nil {
		t.Fatal("16 MiB went into 8 MiB")
	}
	e.MustSnapshot("s", v.ID)
	rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Exhausted, "quota of "+rig.Parent, "raise the quota")
	rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
	rig.Must(t, e.Delete(t.Context(), v.ID))
	e.WantDatasets()
}

// A published volume with a damaged property keeps its export and can be unpublished.
func TestBrokenVolumeThatIsPublished(t *testing.T) {
	for property, value := range map[string]string{
		"tarn:request": "{", "tarn:size": "much", "tarn:source": "[", "tarn:uuid": "../x", "tarn:node.worker-a": "{",
	} {
		t.Run(property, func(t *testing.T) {
			rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
				v := e.MustCreate(rig.Request("v", protocol))
				e.MustPublish(rig.To(v, rig.NodeA))
				rig.Must(t, e.Pool.Put(rig.Parent+"/v", property, value))
				rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "published to worker-a")
				if len(e.Opened()) != 1 {
					t.Errorf("open are %q", e.Opened())
				}
				rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
				rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
				e.WantOpened()
				rig.Must(t, e.Delete(t.Context(), v.ID))
				e.DiscardDamaged(property)
				e.WantDatasets()
			})
		})
	}
}

// The export of a damaged volume cannot be rebuilt for the remaining nodes.
func TestBrokenVolumeIsUnpublishedFromItsLastNode(t *testing.T) {
	e := rig.New(t)
	r := rig.Request("v", "nfs")
	r.Capabilities = []volume.Capability{rig.Mounted(volume.MultiNodeMultiWriter)}
	v := e.MustCreate(r)
	for _, node := range []string{rig.NodeA, rig.NodeB} {
		p := rig.To(v, node)
		p.Capability = r.Capabilities[0]
		e.MustPublish(p)
	}
	rig.Must(t, e.Pool.Put(rig.Parent+"/v", "tarn:request", "{"))
	rig.WantKind(t, e.Unpublish(t.Context(), v.ID, rig.NodeA), fault.Precondition, "tarn:request")
	e.WantOpened("v 192.0.2.21 rw", "v 192.0.2.22 rw")
	rig.Must(t, e.Unpublish(t.Context(), v.ID, ""))
	e.WantOpened()
}

// misledHost frees a filesystem but reports a user, as after a forged NFS state.
type misledHost struct {
	pool.Host
	free func()
}

func (h misledHost) ReleaseFilesystem(context.Context, string, []netip.Addr) error {
	h.free()
	return errors.New("an NFS client still has a file open")
}

func TestForgedUserDoesNotBlockDeletion(t *testing.T) {
	var free func()
	e := rig.New(t, func(c *controller.Config) { c.Host = misledHost{c.Host, func() { free() }} })
	v := e.MustCreate(rig.Request("v", volume.NFS))
	free, err := e.Pool.HoldOpen(rig.Parent + "/v")
	rig.Must(t, err)
	rig.Must(t, e.Delete(t.Context(), v.ID))
	e.WantDatasets()
}
