//go:build guest

package cases

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// put writes an attribute of configfs or sysfs.
func put(t *testing.T, path, value string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(value), 0o644); err != nil {
		t.Fatal(err)
	}
}

// globOne returns the only path that matches pattern.
func globOne(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(pattern)
	if err != nil || len(found) != 1 {
		t.Fatalf("%s matches %q, %v", pattern, found, err)
	}
	return found[0]
}

func step(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// throughMapping inserts a device-mapper device between a published zvol and its LUN. load
// replaces the mapping table, and restore reinstates the daemon's backstore.
func throughMapping(t *testing.T, v *vol) (load func(table string), restore func()) {
	t.Helper()
	tpg := filepath.Join(targets, v.info["iqn"], "tpgt_1")
	aclLink, lunLink := globOne(t, tpg+"/acls/*/lun_1/lun_1"), globOne(t, tpg+"/lun/lun_1/tarn*")
	backstore, err := filepath.EvalSymlinks(lunLink)
	step(t, err)
	aclLUN := filepath.Join(tpg, "lun/lun_1")
	unlink := func() {
		step(t, os.Remove(aclLink))
		step(t, os.Remove(lunLink))
		step(t, os.Remove(backstore))
	}
	unlink()
	zvol := "/dev/zvol/" + v.dataset()
	realhost.Sh(t, "dmsetup", "create", v.word, "--table", fmt.Sprintf("0 %d linear %s 0", 64*mib/512, zvol))
	device := "/dev/mapper/" + v.word
	step(t, os.Mkdir(backstore, 0o755))
	put(t, backstore+"/control", "udev_path="+device)
	put(t, backstore+"/udev_path", device)
	put(t, backstore+"/wwn/vpd_unit_serial", v.info["serial"])
	put(t, backstore+"/enable", "1")
	step(t, os.Symlink(backstore, lunLink))
	step(t, os.Symlink(aclLUN, aclLink))
	load = func(table string) {
		t.Helper()
		realhost.Sh(t, "dmsetup", "suspend", "--noflush", v.word)
		realhost.Sh(t, "dmsetup", "reload", v.word, "--table", strings.ReplaceAll(table, "ZVOL", zvol))
		realhost.Sh(t, "dmsetup", "resume", v.word)
	}
	return load, func() {
		t.Helper()
		unlink()
		realhost.Sh(t, "dmsetup", "remove", "--retry", v.word)
		v.publish()
	}
}

// An unreadable disk is not treated as blank and is not formatted.
func TestC31AnUnreadableDiskIsNotFormatted(t *testing.T) {
	v := newExt4(t, newAPI(), "c31") // a blank new volume is formatted
	v.up()
	write(t, v.data(), "kept")
	v.nodeUnpublish()
	v.unstage()

	ran, _ := replaceTool(t, "mkfs.ext4", `: >"$dir/ran"; exec "$real" "$@"`)
	ranXFS, _ := replaceTool(t, "mkfs.xfs", `: >"$dir/ran"; exec "$real" "$@"`)
	load, restore := throughMapping(t, v)
	const sectors = 64 * mib / 512
	for what, table := range map[string]string{
		"nothing readable": fmt.Sprintf("0 %d error", sectors),
		"first 4 KiB only": fmt.Sprintf("0 8 linear ZVOL 0\n8 %d error", sectors-8),
	} {
		load(table)
		err := v.tryStage()
		wantCode(t, what, err, "", codes.Unavailable, codes.Internal)
		if what == "nothing readable" {
			other := *v
			other.p, other.cap = oldAPI(), asFilesystem("xfs")
			wantCode(t, what+", as xfs", other.tryStage(), "", codes.Unavailable, codes.Internal, codes.InvalidArgument)
		}
		if open := sessions(t); len(open) != 0 {
			t.Errorf("%s: sessions are left: %q", what, open)
		}
	}
	if exists(ran+"/ran") || exists(ranXFS+"/ran") {
		t.Error("mkfs was started")
	}
	load(fmt.Sprintf("0 %d linear ZVOL 0", sectors))
	v.stage()
	v.nodePublish()
	wantText(t, v.data(), "kept")
	v.nodeUnpublish()
	v.unstage()
	restore()
	v.unpublish()
	v.remove()
}

// After an outage and the loss of the state directory, the node infers the protocol from the
// mount and unstages completely. Staging again gives a working filesystem.
func TestC34AfterAnOutageWithoutRecords(t *testing.T) {
	v := newExt4(t, oldAPI(), "c34")
	v.up()
	write(t, v.data(), "kept")
	killSharedDaemon(t)
	forgetRecords(t, host.Daemon)
	killAndRestart(t, host.Daemon)

	iqn := v.info["iqn"]
	put(t, globOne(t, "/sys/class/iscsi_session/session*/recovery_tmo"), "1")
	enable := filepath.Join(targets, iqn, "tpgt_1/enable")
	put(t, enable, "0")
	poll.Until(t, "the filesystem fails", func() bool {
		f, err := os.OpenFile(v.data(), os.O_RDWR, 0)
		if err != nil {
			return true
		}
		defer f.Close()
		if _, err = f.WriteAt([]byte("lost"), 0); err == nil {
			err = f.Sync()
		}
		return err != nil
	})
	put(t, enable, "1")
	v.nodeUnpublish()
	v.unstage()
	if at := mounts(t, v.staging()); len(at) != 0 {
		t.Errorf("still mounted: %+v", at)
	}
	if open := sessions(t); len(open) != 0 {
		t.Errorf("sessions are left: %q", open)
	}
	v.stage()
	v.nodePublish()
	write(t, v.data(), "written again")
	v.down()
}
