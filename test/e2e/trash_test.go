//go:build guest

package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func wantPrinted(t *testing.T, want string, args ...string) {
	t.Helper()
	out := tarn(t, args...)
	t.Logf("%q:\n%s", args, out)
	if !strings.Contains(out, want) {
		t.Fatalf("the output lacks %q", want)
	}
}

func TestAVolumeWithoutAnyParameterComesBack(t *testing.T) {
	t.Cleanup(func() { host.Daemon.HasTrash = false; startPlugins(t) })
	host.Daemon.HasTrash = true
	startPlugins(t) // restarts the daemon
	v := create(t, kind{name: "plain", sizeBytes: 64 << 20}, "plain")
	v.up()
	writeFile(t, v.target()+"/orders", "all of them")
	v.down()
	wantPrinted(t, "volumeHandle: "+v.id, "trash", "restore", "plain")
	v.up()
	if got, err := os.ReadFile(v.target() + "/orders"); err != nil || string(got) != "all of them" {
		t.Errorf("got %q, %v", got, err)
	}
	v.down()
	wantPrinted(t, v.id, "trash", "empty", "--yes")
}

// A locked, thick clone returns with its data, with and without the daemon.
func TestTrashRestores(t *testing.T) {
	startPlugins(t)
	some := kinds[:2]
	if testing.Short() {
		some = some[1:]
	}
	for _, k := range some {
		class := map[string]string{"keepDeleted": "7d", "thin": "false", "relock": "onUnpublish"}
		origin := createV1(t, k.withKey(), "origin", k.sizeBytes, nil, class)
		origin.publish()
		if err := writeVolume(origin.id, "orders"); err != nil {
			t.Fatal(err)
		}
		clone := createV1(t, k.withKey(), "clone", k.sizeBytes, &csi.VolumeContentSource{
			Type: &csi.VolumeContentSource_Volume{Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: origin.id}}}, class)
		origin.unpublish()
		origin.remove()
		clone.remove()
		wantPrinted(t, "(held)", "trash", "list")
		wantPrinted(t, "- ReadWrite", "trash", "restore", clone.id)
		if err := host.Daemon.Stop(deadline(t)); err != nil {
			t.Fatal(err)
		}
		wantPrinted(t, "volumeHandle: "+origin.id, "trash", "restore", "origin")
		if err := host.Daemon.Start(context.Background()); err != nil {
			t.Fatal(err)
		}
		clone.publish()
		if got, err := readVolume(clone.id); got != "orders" || clone.zfsProperty("refreservation") == "none" {
			t.Errorf("the data or the reservation is missing: %q, %v", got, err)
		}
		wantPrinted(t, clone.datasetName(), "volumes", "-o", "wide", "--sort", "used")
		clone.unpublish()
		origin.remove()
		clone.remove()
		wantPrinted(t, clone.id, "trash", "empty", "--yes")
	}
}

// Another dataset fills the zpool, in which ZFS frees destroyed datasets asynchronously.
func TestTrashYieldsSpace(t *testing.T) {
	const size = 16 << 20
	data := make([]byte, size)
	must[int](t, "random data")(rand.Read(data))
	for _, name := range []string{"first", "second", "third"} {
		l := createV1(t, kinds[0], name, 2*size, nil, map[string]string{"keepDeleted": "1h"})
		if err := os.WriteFile(l.zfsProperty("mountpoint")+"/data", data, 0o600); err != nil {
			t.Fatal(err)
		}
		l.remove()
	}
	zpool, _, _ := strings.Cut(host.Pool.Parent(), "/")
	realhost.Sh(t, "zpool", "sync", zpool)
	free := must[int](t, "available")(strconv.Atoi(strings.TrimSpace(realhost.Sh(t, "zfs", "list", "-Hpo", "available", zpool))))
	realhost.Sh(t, "zfs", "create", "-o", "mountpoint=none", "-o", fmt.Sprint("reservation=", free-size/4), zpool+"/filler")
	defer realhost.Sh(t, "zfs", "destroy", zpool+"/filler")
	poll.Within(rpcTimeout).Every(time.Second).Until(t, "the eviction of the oldest volume", func() bool {
		return !strings.Contains(realhost.Sh(t, "zfs", "list", "-r", zpool), "/first.")
	})
	wantTrash := func(n int) {
		t.Helper()
		if out := tarn(t, "trash", "list", "-o", "yaml"); strings.Count(out, "uuid:") != n || !strings.Contains(out, "third") {
			t.Errorf("want the %d newest volumes, got\n%s", n, out)
		}
	}
	wantTrash(2)
	createV1(t, kinds[0], "thick", size*3/2, nil, map[string]string{"thin": "false"}).remove()
	wantTrash(1)
	tarn(t, "trash", "empty", "third", "--yes")
}

// limitParent gives the parent dataset a quota for one test, and empties the trash afterwards.
func limitParent(t *testing.T, quota string) {
	t.Helper()
	realhost.Sh(t, "zfs", "set", "quota="+quota, host.Pool.Parent())
	t.Cleanup(func() {
		realhost.Sh(t, "zfs", "set", "quota=none", host.Pool.Parent())
		if _, err := host.Daemon.Command(context.Background(), "trash", "empty", "--yes"); err != nil {
			t.Error(err)
		}
	})
}

// filled creates a large NFS volume that holds incompressible data. Call it before limitParent,
// because writes are slow near a quota.
func filled(t *testing.T, name string, bytes int64, class map[string]string) *testVolume {
	t.Helper()
	l := createV1(t, kinds[0], name, 1<<30, nil, class)
	data := make([]byte, bytes)
	must[int](t, "random data")(rand.Read(data))
	if err := os.WriteFile(l.zfsProperty("mountpoint")+"/data", data, 0o600); err != nil {
		t.Fatal(err)
	}
	realhost.Sh(t, "zpool", "sync", host.Pool.Name)
	return l
}

// wantTrashed checks the names of the volumes in the trash.
func wantTrashed(t *testing.T, want ...string) {
	t.Helper()
	var list []struct{ ID string }
	if err := json.Unmarshal([]byte(tarn(t, "trash", "list", "--json")), &list); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range list {
		got = append(got, path.Base(e.ID))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the trash has %q, want %q", got, want)
	}
}

func tryCreate(t *testing.T, k kind, bytes int64, source *csi.VolumeContentSource, class map[string]string) error {
	parameters := maps.Clone(class)
	parameters["protocol"] = k.protocol()
	r, err := controllerV1().CreateVolume(deadline(t), &csi.CreateVolumeRequest{
		Name: "claim", CapacityRange: &csi.CapacityRange{RequiredBytes: bytes}, Parameters: parameters,
		VolumeCapabilities: []*csi.VolumeCapability{k.capabilityV1()}, VolumeContentSource: source,
	})
	if err == nil {
		newTestVolume(t, k, "claim", r.GetVolume().GetVolumeId(), nil).remove()
	}
	return err
}

var (
	keptClass  = map[string]string{"keepDeleted": "7d"}
	thickClass = map[string]string{"thin": "false"}
)

// The pool is 92% reserved. Neither the headroom nor a claim needs the small volumes.
func TestTrashIsKeptWithoutAGain(t *testing.T) {
	filled(t, "small", 1<<20, keptClass).remove()
	limitParent(t, "100M")
	damaged := createV1(t, kinds[0], "damaged", 8<<20, nil, keptClass)
	realhost.Sh(t, "zfs", "set", "tarn:request={", damaged.datasetName())
	damaged.remove()
	defer createV1(t, kinds[0], "reserved", 92<<20, nil, thickClass).remove()
	// The start of the daemon checks the headroom.
	if err := errors.Join(host.Daemon.Stop(deadline(t)), host.Daemon.Start(deadline(t))); err != nil {
		t.Fatal(err)
	}
	if err := tryCreate(t, kinds[0], 20<<20, nil, thickClass); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("got %v", err)
	}
	wantTrashed(t, "small", "damaged")
}

func TestTrashYieldsAChainOfClones(t *testing.T) {
	unit := int64(100 << 20)
	if testing.Short() {
		unit = 5 << 20
	}
	origin := filled(t, "origin", 2*unit, keptClass)
	createV1(t, kinds[0], "clone", 0, fromVolume(origin.id), keptClass).remove()
	origin.remove()
	limitParent(t, fmt.Sprint(4*unit))
	if err := tryCreate(t, kinds[0], 4*unit, nil, thickClass); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("got %v", err)
	}
	wantTrashed(t, "clone", "origin")
	if err := tryCreate(t, kinds[0], 3*unit, nil, thickClass); err != nil {
		t.Error(err)
	}
	wantTrashed(t)
}

// A snapshot of a thick volume reserves the volume's data a second time. A full copy takes one.
func TestTrashYieldsToASnapshotButNotToAnOversizedCopy(t *testing.T) {
	l := filled(t, "thick", 5<<20, nil)
	defer l.remove()
	realhost.Sh(t, "zfs", "set", "refreservation=6M", l.datasetName())
	filled(t, "deleted", 5<<20, keptClass).remove()
	filled(t, "newer", 1<<10, keptClass).remove()
	limitParent(t, "14M")
	if err := tryCreate(t, kinds[0], 0, fromVolume(l.id), map[string]string{"cloneMode": "full"}); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("got %v", err)
	}
	wantTrashed(t, "deleted", "newer")
	r := must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(controllerV1().CreateSnapshot(deadline(t), &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: l.id}))
	must[*csi.DeleteSnapshotResponse](t, "DeleteSnapshot")(controllerV1().DeleteSnapshot(deadline(t), &csi.DeleteSnapshotRequest{SnapshotId: r.GetSnapshot().GetSnapshotId()}))
	wantTrashed(t, "newer")
}
