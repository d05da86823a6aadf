package oldtarget

import (
	"errors"
	"path"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
)

const (
	target    = "iqn.2003-01.org.example:a"
	initiator = "iqn.2003-01.org.example:node"
	group     = fabricDir + "/" + target + "/tpgt_1"
	device    = "/dev/zvol/tank/a"
	neighbour = "/dev/zvol/tank/b"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// serve returns a target whose initiator may only read.
func serve(t *testing.T) (*fakelio.FS, *fakelio.Injector, Kernel, Disk) {
	fake := fakelio.New()
	fake.LoadModules()
	fake.AddDevice(fakelio.Device{Path: device, Major: 230, SizeBytes: 1 << 20})
	fake.AddDevice(fakelio.Device{Path: neighbour, Major: 230, Minor: 16, SizeBytes: 1 << 20})
	faults := fakelio.Inject(fake)
	k := Kernel{configfs.NewTree(t.Context(), faults, quiet.Logger())}
	for _, dir := range []string{fabricDir, path.Dir(group), group, group + "/np/0.0.0.0:3260", group + "/acls/" + initiator} {
		must(t, k.MkdirShared(dir))
	}
	must(t, k.Write(group+"/attrib/authentication", "0"), k.Write(group+"/enable", "1"),
		k.Attach(Disk{Backstore: coreDir + "/iblock_0/a", LUN: group + "/lun/lun_0", Serial: "old", Mappings: map[string]string{group + "/acls/" + initiator + "/lun_0": "1"}}, device, device))
	d, err := k.Find(device)
	must(t, err)
	return fake, faults, k, *d
}

func TestAttachAfterAnyInterruption(t *testing.T) {
	for n, isDone := 0, false; !isDone; n++ {
		fake, faults, k, d := serve(t)
		faults.CutAfter(n)
		isDone = k.Detach(d, device) == nil && k.Attach(d, device, device) == nil
		if disks, _ := fake.Try(target, initiator, "", ""); len(disks) > 0 && !disks["lun_0"].ReadOnly {
			t.Fatalf("after %d operations, the reader can write", n)
		}
		faults.Heal()
		must(t, k.Attach(d, device, device))
		if disks, _ := fake.Try(target, initiator, "", ""); disks["lun_0"] != (fakelio.Disk{Device: device, Serial: "old", ReadOnly: true}) {
			t.Fatalf("after %d operations: %+v", n, disks)
		}
	}
}

func TestATargetInUseStays(t *testing.T) {
	fake, _, k, d := serve(t)
	session := fake.Login(target, initiator, "", "")
	if k.Detach(d, device) == nil || len(session.Disks()) != 1 {
		t.Error("a node has lost its disk")
	}
}

func TestAReusedTargetStays(t *testing.T) {
	fake, _, k, d := serve(t)
	must(t, k.Detach(d, device), k.Attach(d, neighbour, neighbour))
	if k.CheckAttachable(d, device) == nil || k.RemoveTarget(d) == nil {
		t.Error("the target of another disk was accepted")
	}
	if disks, _ := fake.Try(target, initiator, "", ""); disks["lun_0"].Device != neighbour {
		t.Errorf("the node has %+v", disks)
	}
}

func TestABackstoreSharesNoDirectory(t *testing.T) {
	_, _, k, d := serve(t)
	must(t, k.Detach(d, device), k.createBackstore(Disk{Backstore: coreDir + "/iblock_0/b"}, neighbour, neighbour), k.Attach(d, device, device))
	if got, err := k.backstoreOf(device); got != coreDir+"/iblock_1/a" {
		t.Errorf("the backstore is %s (%v)", got, err)
	}
}
