package controller_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// A volume with dependents becomes a tombstone, which frees its name.
func TestDeleteWithForeignSnapshot(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		first := e.create(request("v", protocol))
		must(t, e.Pool.TakeSnapshot(parent+"/v@backup"))
		must(t, e.Delete(t.Context(), first.ID))
		tombstones := e.datasets()
		if len(tombstones) != 2 || !strings.HasPrefix(tombstones[0], ".tombstones/v.") || tombstones[1] != tombstones[0]+"@backup" {
			t.Fatalf("datasets are %q", tombstones)
		}
		list, _, err := e.List(t.Context(), 0, "")
		must(t, err)
		if len(list) != 0 {
			t.Errorf("it is still listed: %+v", list)
		}
		_, err = e.Publish(t.Context(), to(first, nodeA))
		wantKind(t, err, fault.NotFound)
		// A new volume with the same name can also become a tombstone.
		e.create(request("v", protocol))
		must(t, e.Pool.TakeSnapshot(parent+"/v@backup"))
		must(t, e.Delete(t.Context(), first.ID))
		if n := len(e.datasets()); n != 4 {
			t.Errorf("datasets are %q", e.datasets())
		}
		e.start()
		e.wantOpened()
	})
}

// Deleting a busy volume fails and changes nothing.
func TestDeleteBusy(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	end, err := e.Pool.HoldOpen(parent + "/v")
	must(t, err)
	wantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "still in use")
	e.wantDatasets("v")
	end()
	must(t, e.Delete(t.Context(), v.ID))
	e.wantDatasets()
}

// A client's stale NFS state blocks deletion only if the client has another NFS publication.
// An iSCSI publication does not count.
func TestDeleteHeldByFilesystemClients(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	other := e.create(request("other", "nfs"))
	e.publish(to(other, nodeB))
	disk := e.create(request("disk", "iscsi"))
	e.publish(to(disk, nodeB))
	_, err := e.Pool.HoldNFS(parent+"/v", netip.MustParseAddr("192.0.2.22"), "file")
	must(t, err)
	wantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "192.0.2.22", "file")
	must(t, e.Unpublish(t.Context(), other.ID, nodeB))
	must(t, e.Delete(t.Context(), v.ID))
	e.wantDatasets("disk", "other")
}

// Right after startup, the publication cache is still empty.
func TestDeleteHeldByFilesystemClientsBeforeTheFirstReconcile(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	e.publish(to(e.create(request("other", "nfs")), nodeB))
	_, err := e.Pool.HoldNFS(parent+"/v", netip.MustParseAddr("192.0.2.22"), "file")
	must(t, err)
	must(t, e.Close())
	cfg := e.cfg
	cfg.Exporters = e.Exporters(storage.Quiet())
	s, err := controller.New(cfg)
	must(t, err)
	e.Service = s
	must(t, e.Pools().OpenFor(t.Context(), v.ID))
	wantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "192.0.2.22", "file")
}

// C55: ids that name no volume delete nothing.
func TestDeleteOfOddIDs(t *testing.T) {
	e := newEnv(t)
	e.create(request("v", "nfs"))
	must(t, e.Pool.Make(parent+"/foreign"))
	must(t, e.Pool.Make(parent+"/v2/below"))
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
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	must(t, e.Pool.UnmountByHand(parent+"/v"))
	must(t, e.Pool.LockKey(parent+"/v"))
	_, err := e.Create(t.Context(), request("v", "nfs"))
	wantKind(t, err, fault.Precondition, "zfs load-key")
	_, err = e.Publish(t.Context(), to(v, nodeA))
	wantKind(t, err, fault.Precondition, "zfs load-key")
	wantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "zfs load-key")
	e.wantDatasets("v")
	must(t, e.Pool.Encrypt(parent+"/v"))
	e.publish(to(v, nodeA))
	e.wantOpened("v 192.0.2.21 rw")
}

// A volume with invalid properties can be listed and deleted, and does not affect other
// volumes.
func TestBrokenVolume(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	good := e.create(request("w", "nfs"))
	must(t, e.Pool.Put(parent+"/v", "tarn:request", "{"))
	_, err := e.Publish(t.Context(), to(v, nodeA))
	wantKind(t, err, fault.Precondition, "tarn:request")
	_, err = e.Create(t.Context(), request("v", "nfs"))
	wantKind(t, err, fault.Precondition, "tarn:request")
	e.publish(to(good, nodeA))
	must(t, e.LoseExports(false))
	must(t, e.Reconcile(t.Context()))
	e.wantOpened("w 192.0.2.21 rw")
	list, _, err := e.List(t.Context(), 0, "")
	must(t, err)
	if len(list) != 2 {
		t.Errorf("%d volumes are listed", len(list))
	}
	must(t, e.Delete(t.Context(), v.ID))
	e.discardDamaged("tarn:request")
	e.wantDatasets("w")
}

// If two volumes map to the same tombstone name, the second is not moved.
func TestDeleteWhereATombstoneIsInTheWay(t *testing.T) {
	e := newEnv(t)
	for n := range 2 {
		e.create(request("v", "nfs"))
		must(t, e.Pool.TakeSnapshot(parent+"/v@theirs"))
		must(t, e.Pool.Put(parent+"/v", "tarn:uuid", "none"))
		if err := e.Delete(t.Context(), "tank/v"); (err == nil) != (n == 0) {
			t.Errorf("volume %d: %v", n, err)
		}
	}
	e.wantDatasets(".tombstones/v", ".tombstones/v@theirs", "v", "v@theirs")
}

// A volume that no node could mount is neither created nor published.
func TestMountpointThatNoNodeCanMount(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	must(t, e.Pool.UnmountByHand(parent+"/v"))
	must(t, e.Pool.Put(parent, "mountpoint", e.Dir("my data")))
	e.start()
	_, err := e.Publish(t.Context(), to(v, nodeA))
	wantKind(t, err, fault.Precondition, "my data", "set a mountpoint")
	_, err = e.Create(t.Context(), request("w", "nfs"))
	wantKind(t, err, fault.Precondition, "my data", "set a mountpoint")
	e.wantDatasets("v")
	e.create(request("disk", "iscsi"))
}

// ZFS cannot move a dataset while an ancestor's quota is exceeded.
func TestDeleteWhereAQuotaIsExceeded(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	must(t, e.Pool.Put(parent, "quota", "8388608"))
	if err := e.Pool.Write(parent+"/v", 16<<20); err == nil {
		t.Fatal("16 MiB went into 8 MiB")
	}
	e.snapshot("s", v.ID)
	wantKind(t, e.Delete(t.Context(), v.ID), fault.Exhausted, "quota of "+parent, "raise the quota")
	must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
	must(t, e.Delete(t.Context(), v.ID))
	e.wantDatasets()
}

// A published volume with a damaged property keeps its export and can be unpublished.
func TestBrokenVolumeThatIsPublished(t *testing.T) {
	for property, value := range map[string]string{
		"tarn:request": "{", "tarn:size": "much", "tarn:source": "[", "tarn:uuid": "../x", "tarn:node.worker-a": "{",
	} {
		t.Run(property, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, e *env, protocol string) {
				v := e.create(request("v", protocol))
				e.publish(to(v, nodeA))
				must(t, e.Pool.Put(parent+"/v", property, value))
				wantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "published to worker-a")
				if len(e.opened()) != 1 {
					t.Errorf("open are %q", e.opened())
				}
				must(t, e.Unpublish(t.Context(), v.ID, nodeA))
				must(t, e.Unpublish(t.Context(), v.ID, nodeA))
				e.wantOpened()
				must(t, e.Delete(t.Context(), v.ID))
				e.discardDamaged(property)
				e.wantDatasets()
			})
		})
	}
}

// The export of a damaged volume cannot be rebuilt for the remaining nodes.
func TestBrokenVolumeIsUnpublishedFromItsLastNode(t *testing.T) {
	e := newEnv(t)
	r := request("v", "nfs")
	r.Capabilities = []volume.Capability{mounted(volume.MultiNodeMultiWriter)}
	v := e.create(r)
	for _, node := range []string{nodeA, nodeB} {
		p := to(v, node)
		p.Capability = r.Capabilities[0]
		e.publish(p)
	}
	must(t, e.Pool.Put(parent+"/v", "tarn:request", "{"))
	wantKind(t, e.Unpublish(t.Context(), v.ID, nodeA), fault.Precondition, "tarn:request")
	e.wantOpened("v 192.0.2.21 rw", "v 192.0.2.22 rw")
	must(t, e.Unpublish(t.Context(), v.ID, ""))
	e.wantOpened()
}
