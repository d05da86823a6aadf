//go:build guest

package cases

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// A publish does not depend on udev, which can be minutes late on a busy host.
func TestC13TheDeviceOfAZvolIsLate(t *testing.T) {
	letGo := func() { realhost.ControlUdev(t, "--start-exec-queue") }
	hold := func() {
		// A running worker could still link the new zvol, which may reuse a device number.
		poll.Until(t, "a stop of udev without a running event", func() bool {
			letGo()
			realhost.Sh(t, "udevadm", "settle")
			realhost.ControlUdev(t, "--stop-exec-queue")
			return !exists("/run/udev/queue")
		})
	}
	t.Cleanup(letGo)
	for k, p := range []plugin{oldAPI(), newAPI()} {
		hold()
		name := "c13-" + p.version
		v := newVol(t, p, creation(name, "iscsi", 64*mib, asBlock()))
		device := "/dev/zvol/" + v.dataset()
		if exists(device) {
			t.Fatal("the link is there, so nothing is late")
		}
		v.publish()
		if exists(device) {
			t.Error("something was made in the link's place")
		}
		letGo()
		if k == 0 {
			v.stage()
			v.unstage()
		}
		v.unpublish()
		v.remove()
	}
}

// After a boot without the target modules, all targets are restored except for a missing
// zvol, and new volumes work.
func TestC50TargetsComeBackWithoutModules(t *testing.T) {
	var list []*vol
	for k, name := range []string{"c50-a", "c50-b", "c50-broken"} {
		v := newBlock(t, []plugin{oldAPI(), newAPI()}[k%2], name)
		v.publish()
		list = append(list, v)
	}
	look := func(v *vol) map[string]string {
		t.Helper()
		seen := map[string]string{}
		tpg := filepath.Join(targets, v.info["iqn"], "tpgt_1")
		for _, path := range []string{tpg + "/enable", tpg + "/attrib/authentication", globOne(t, tpg+"/acls/*/auth/userid"), globOne(t, tpg+"/acls/*/auth/password"),
			backstoreOf(t, v.info["iqn"]) + "/wwn/vpd_unit_serial", globOne(t, tpg+"/lun/lun_*/alua_tg_pt_gp")} {
			b, err := os.ReadFile(path)
			step(t, err)
			seen[path] = string(b)
		}
		return seen
	}
	before := []map[string]string{look(list[0]), look(list[1])}
	var steps [][]func() error
	for _, v := range list {
		all := teardown(t, v.info["iqn"])
		steps = append(steps, all[:len(all)-1]) // the HBA is shared
	}
	hba := filepath.Dir(backstoreOf(t, list[0].info["iqn"]))
	killSharedDaemon(t)
	for _, all := range steps {
		for _, do := range all {
			step(t, do())
		}
	}
	step(t, os.Remove(hba))
	step(t, os.Remove(targets))
	realhost.Sh(t, "modprobe", "-r", "iscsi_target_mod", "target_core_iblock")
	if exists(targets) {
		t.Fatal("the fabric is still there, so this is no boot")
	}
	broken := list[2].dataset()
	realhost.Sh(t, "zfs", "set", "volmode=none", broken)
	poll.Until(t, "the device goes", func() bool { return !exists("/dev/zvol/" + broken) })
	killAndRestart(t, host.Daemon)
	must[*csi.ProbeResponse](t, "Probe")(newAPI().Probe(soon(t), &csi.ProbeRequest{}))
	for k, v := range list[:2] {
		poll.Until(t, v.id+" is exported again", func() bool {
			b, err := os.ReadFile(filepath.Join(targets, v.info["iqn"], "tpgt_1/enable"))
			return err == nil && strings.TrimSpace(string(b)) == "1"
		})
		after := look(v)
		for path, value := range before[k] {
			if after[path] != value {
				t.Errorf("%s was %q and is %q", path, value, after[path])
			}
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	_, err := list[2].p.ControllerPublishVolume(ctx, list[2].publishRequest())
	cancel()
	if err != nil {
		wantCode(t, "the volume without a device", err, "", codes.Unavailable, codes.DeadlineExceeded, codes.FailedPrecondition)
	} else if !exists("/dev/zvol/" + broken) { // the driver recreates a missing device
		t.Error("the volume without a device is published")
	}
	if !exists(targets) || !exists(filepath.Join(targets, list[0].info["iqn"])) {
		t.Error("the failure took the others with it")
	}
	fresh := newBlock(t, newAPI(), "c50-new")
	fresh.up()
	fresh.down()
	list[0].stage()
	list[0].unstage()
	realhost.Sh(t, "zfs", "set", "volmode=dev", broken)
	poll.Until(t, "the device is back", func() bool { return exists("/dev/zvol/" + broken) })
	for _, v := range list {
		poll.Retry(t, "the unpublish of "+v.id, v.tryUnpublish)
		v.remove()
	}
}

// IDs and parameters are never treated as paths. Nothing outside the driver's volumes is
// changed, mounted or destroyed.
func TestC55HostileIdsTouchNothing(t *testing.T) {
	victim, unmarked := host.Pool.Name+"/victim", host.Pool.Parent()+"/unmarked"
	realhost.Sh(t, "zfs", "create", victim)
	realhost.Sh(t, "zfs", "create", unmarked)
	t.Cleanup(func() {
		realhost.Sh(t, "zfs", "destroy", "-r", victim)
		realhost.Sh(t, "zfs", "destroy", "-r", unmarked)
	})
	for _, dataset := range []string{victim, unmarked} {
		step(t, os.WriteFile(filepath.Join(host.Pool.Dir, dataset, "keep.txt"), []byte("kept"), 0o600))
	}
	realhost.Sh(t, "zfs", "snapshot", unmarked+"@snap")
	good := newNFS(t, newAPI(), "pvc-1")
	good.publish()
	state := func() string {
		t.Helper()
		table, err := os.ReadFile("/proc/self/mounts")
		step(t, err)
		return realhost.Sh(t, "zfs", "list", "-H", "-o", "name,mounted,mountpoint", "-t", "all", "-r", host.Pool.Name) + string(table) +
			strings.Join(exportsOf(t, filepath.Join(host.Pool.Dir, good.dataset())), "\n")
	}
	before := state()
	ids := []string{"../victim", "p/../victim", "faults/csi/../victim", "p/pvc-1/../../etc", "/etc", "-r", "p/-r", "p/pvc-1 -R", "p/pvc-1@snap", "p/unmarked@snap", "p/unmarked"}
	for k, id := range ids {
		p := []plugin{oldAPI(), newAPI()}[k%2]
		_, err := p.DeleteVolume(soon(t), &csi.DeleteVolumeRequest{VolumeId: id})
		if id == "p/unmarked" { // it is well formed, and not ours
			wantCode(t, "delete "+id, err, "", codes.OK, codes.FailedPrecondition, codes.NotFound)
		} else {
			wantCode(t, "delete "+id, err, "", codes.OK)
		}
		v := *good
		v.id, v.p = id, p
		_, err = p.ControllerPublishVolume(soon(t), v.publishRequest())
		if id == "p/unmarked" {
			wantCode(t, "publish "+id, err, "", codes.NotFound, codes.FailedPrecondition)
		} else {
			wantCode(t, "publish "+id, err, "", codes.NotFound)
		}
		_, err = p.ValidateVolumeCapabilities(soon(t), &csi.ValidateVolumeCapabilitiesRequest{VolumeId: id, VolumeCapabilities: []*csi.VolumeCapability{v.cap}})
		if id == "p/unmarked" {
			wantCode(t, "validate "+id, err, "", codes.NotFound, codes.FailedPrecondition)
		} else {
			wantCode(t, "validate "+id, err, "", codes.NotFound)
			wantCode(t, "stage "+id, v.tryStage(), "", codes.NotFound, codes.InvalidArgument)
		}
	}
	_, err := newAPI().DeleteVolume(soon(t), &csi.DeleteVolumeRequest{})
	wantCode(t, "an empty id", err, "", codes.InvalidArgument)
	r := creation("c55", "nfs", 64*mib, asFilesystem(""))
	r.Parameters["subDir"] = "../x"
	_, err = newAPI().CreateVolume(soon(t), r)
	wantCode(t, "subDir", err, "subDir", codes.InvalidArgument)

	for key, value := range map[string]string{"share": "/faults/csi/../../root", "server": "127.0.0.1,exec"} {
		v := *good
		v.info = map[string]string{}
		maps.Copy(v.info, good.info)
		v.info[key] = value
		wantCode(t, value, v.tryStage(), key, codes.InvalidArgument)
	}
	if after := state(); after != before {
		t.Errorf("changed: before\n%s\nafter\n%s", before, after)
	}
	for _, dataset := range []string{victim, unmarked} {
		wantText(t, filepath.Join(host.Pool.Dir, dataset, "keep.txt"), "kept")
	}
	good.unpublish()
	good.remove()
}

// The driver recreates a zvol's missing device. ZFS loses the device when it is late in
// removing an earlier zvol with the same name.
func TestLostDeviceIsRecreated(t *testing.T) {
	v := newBlock(t, newAPI(), "lost")
	realhost.Sh(t, "zfs", "set", "volmode=none", v.dataset())
	poll.Until(t, "the device goes", func() bool {
		d, err := zvoldev.Open(soon(t), v.dataset())
		if err == nil {
			step(t, d.Close())
		}
		return errors.Is(err, zvoldev.ErrNoDevice)
	})
	v.up()
	if mode := strings.TrimSpace(realhost.Sh(t, "zfs", "get", "-H", "-o", "value", "volmode", v.dataset())); mode != "dev" {
		t.Errorf("volmode is %s", mode)
	}
	v.down()
}
