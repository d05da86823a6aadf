//go:build guest

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

const (
	oldTarget = "iqn.2003-01.org.example:pvc"
	oldGroup  = "/sys/kernel/config/target/iscsi/" + oldTarget + "/tpgt_1"
	oldACL    = oldGroup + "/acls/iqn.2003-01.org.example:reader"
)

// foreignVolume sends the steps of `kubectl tarn import` for a dataset of another driver. `make k8s-import` has the real drivers.
type foreignVolume struct {
	adoption
	request importing.Request
}

// admitImports restarts the daemon with importFrom.
func admitImports(t *testing.T) {
	before, parent := host.Daemon.Args, host.Pool.Name+"/k8s"
	realhost.Sh(t, "zfs", "create", "-o", "acltype=posix", parent)
	withoutDaemon(t, func() {
		host.Daemon.Args = append(slices.Clone(before), "--import-from", parent+","+host.Pool.Parent())
	})
	t.Cleanup(func() {
		host.Daemon.Args = before
		realhost.Unmounting(t, "zfs", "destroy", "-r", parent)
		realhost.Sh(t, "rm", "-f", "/etc/exports.d/zfs.exports", "/etc/exports.d/zfs.exports.lock")
	})
}

func newForeignVolume(t *testing.T, k kind, number int, options ...string) *foreignVolume {
	name := fmt.Sprintf("pvc-00000000-0000-0000-0000-%012d", number)
	server := must[string](t, "read the host's name")(os.Hostname()) // a guest resolves it to 127.0.1.1, as Debian does
	v := &foreignVolume{adoption{t, k, host.Pool.Name + "/k8s/" + name}, importing.Request{
		Source: importing.Source{Name: name, Server: server, IsDisk: k.fsType != ""},
		Claim:  volume.Owner{Namespace: "shop", Claim: "data"}, Cluster: "production", SizeBytes: 64 << 20,
		Modes: []volume.AccessMode{volume.SingleNodeWriter}, Parameters: maps.Clone(k.parameters),
	}}
	realhost.Sh(t, "zfs", slices.Concat([]string{"create"}, options, []string{v.dataset})...)
	return v
}

// try returns the answer, or the error's text.
func (v *foreignVolume) try(step importing.Step, change func(*importing.Request)) (string, error) {
	r := v.request
	if r.Step = step; change != nil {
		change(&r)
	}
	out, err := host.Daemon.Command(deadline(v.t), "takeover", string(must[[]byte](v.t, "encode")(json.Marshal(r))))
	return fmt.Sprintf("%s %v", out, err), err
}

func (v *foreignVolume) do(steps ...importing.Step) {
	v.t.Helper()
	for _, step := range steps {
		if out, err := v.try(step, nil); err != nil || strings.Contains(out, "obstacles") {
			v.t.Fatalf("%s: %s", step, out)
		}
	}
}

func (v *foreignVolume) wantAnswer(step importing.Step, change func(*importing.Request), texts ...string) {
	v.t.Helper()
	out, _ := v.try(step, change)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			v.t.Fatalf("%s lacks %q: %s", step, text, out)
		}
	}
}

// take imports the dataset, and adds a file through Tarn. The volume is still published afterwards.
func (v *foreignVolume) take() *testVolume {
	v.do(importing.Prepare, importing.Move)
	name := v.request.Source.VolumeName()
	l := newTestVolume(v.t, v.kind, name, "p/"+name, v.kind.parameters)
	l.up()
	v.wantFiles(l.target(), "kept")
	writeFile(v.t, l.data(), "data")
	return l
}

func (v *foreignVolume) ownProperties() string {
	return realhost.Sh(v.t, "zfs", "get", "-Hr", "-s", "local", "-o", "property,value", "all", v.dataset)
}

func TestImport(t *testing.T) {
	admitImports(t)
	t.Run("Share", importShare)
	t.Run("Target", importTarget)
	t.Run("Properties", importProperties)
	t.Run("Neighbours", importBesideNeighbours)
}

// setUntilEnd sets properties, and inherits them again at the end of a test.
func setUntilEnd(t *testing.T, dataset string, properties ...string) {
	realhost.Sh(t, "zfs", slices.Concat([]string{"set"}, properties, []string{dataset})...)
	t.Cleanup(func() {
		for _, p := range properties {
			name, _, _ := strings.Cut(p, "=")
			realhost.Sh(t, "zfs", "inherit", name, dataset)
		}
	})
}

// settableValues returns the effective values of a dataset's properties, without statistics and Tarn's own.
func settableValues(t *testing.T, dataset string) map[string]string {
	values := map[string]string{}
	for line := range strings.Lines(realhost.Sh(t, "zfs", "get", "-Hp", "-o", "property,value", "-s", "local,default,inherited,temporary", "all", dataset)) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), "\t"); !strings.HasPrefix(name, volume.PropPrefix) {
			values[name] = value
		}
	}
	return values
}

// importProperties compares all properties that the real ZFS has. It also clones the safety snapshot before the undo.
func importProperties(t *testing.T) {
	setUntilEnd(t, host.Pool.Name+"/k8s", "sync=always", "logbias=throughput", "snapdir=visible", "aclmode=passthrough", "xattr=sa", "atime=off", "autobackup:offsite=true")
	setUntilEnd(t, host.Pool.Parent(), "primarycache=metadata", "dedup=on", "relatime=on", "special_small_blocks=4096", "com.sun:auto-snapshot=false")
	realhost.Sh(t, "zfs", "set", "snapshot_limit=1000", host.Pool.Parent()) // gives the parent counts with the source "local"
	defer realhost.Sh(t, "zfs", "set", "snapshot_limit=none", host.Pool.Parent())
	for i, options := range [][]string{{"-o", "refquota=64M", "-o", "canmount=on", "-o", "quota=none"}, {"-sV", "64M"}} {
		v := newForeignVolume(t, kinds[i], 4+i, options...)
		v.request.Source = importing.Source{Name: v.request.Source.Name, IsDisk: v.isDisk(), Node: v.request.Source.Server}
		if v.isDisk() {
			realhost.Sh(t, "mkfs.ext4", "-q", realhost.Device(t, v.dataset))
		}
		v.whileMounted(func(dir string) { keep(t, dir) })
		own, before := v.ownProperties(), settableValues(t, v.dataset)
		notes, _ := v.try(importing.CheckImport, nil)
		t.Log(notes)

		l := v.take()
		for name, value := range settableValues(t, l.datasetName()) {
			isNamed := strings.Contains(notes, name+" from ") || strings.HasSuffix(name, "_count")
			if value != before[name] && !isNamed {
				t.Errorf("%s has changed from %q to %q without a note", name, before[name], value)
			}
		}
		if got := l.zfsProperty("autobackup:offsite"); got != "true" {
			t.Errorf("autobackup:offsite is %q", got)
		}
		name := regexp.MustCompile(`clone-[0-9a-f]+`).FindString(tarn(t, "clone", l.id, "tarn-import", "--storage-class", "any"))
		l.stopPod()
		v.wantAnswer(importing.Return, nil, "@before-tarn.")
		realhost.Sh(t, "zfs", "destroy", v.dataset+"@%")
		if got := v.ownProperties(); got != own {
			t.Errorf("the undo has left\n%s\nwant\n%s", got, own)
		}
		clone := newTestVolume(t, v.kind, name, "p/"+name, v.kind.parameters)
		clone.up()
		v.wantFiles(clone.target(), "kept")
		clone.down()
	}
}

func importBesideNeighbours(t *testing.T) {
	const exports = "/etc/exports.d/by-hand.exports"
	v := newForeignVolume(t, kinds[0], 3, "-o", "refreservation=8M", "-o", "compression=off")
	v.whileMounted(func(dir string) {
		v.configure(dir+"/file", strings.Repeat("x", 6<<20))
		v.configure(exports, dir+" 127.0.0.9\n")
	})
	defer realhost.Sh(t, "rm", exports)
	realhost.Sh(t, "zpool", "sync")
	// The parent also holds the disks of earlier tests. Their size varies, because ext4 zeroes inode tables while it is mounted.
	parent := filepath.Dir(v.dataset)
	used := strings.TrimSpace(realhost.Sh(t, "zfs", "list", "-Hpo", "used", parent))
	usedBytes := must[int64](t, "parse the used space")(strconv.ParseInt(used, 10, 64))
	realhost.Sh(t, "zfs", "set", fmt.Sprint("quota=", usedBytes+2<<20), parent)
	v.wantAnswer(importing.CheckImport, nil, "can spare only", exports)
	v.wantAnswer(importing.Prepare, nil, "can spare only")
}

func importShare(t *testing.T) {
	v := newForeignVolume(t, kinds[0], 1, "-o", "quota=64M", "-o", "sharenfs=on", "-o", "canmount=on", "-o", "refquota=none")
	v.whileMounted(func(dir string) { keep(t, dir); v.request.Source.Share = dir })
	before := v.ownProperties()
	open := must[*os.File](t, "open")(os.Open(v.request.Source.Share))
	v.wantAnswer(importing.CheckImport, func(r *importing.Request) {
		r.Source.Server, r.Source.Share, r.Parameters = "192.0.2.99", "/elsewhere", map[string]string{"backup": "unknown"}
	}, "does not seem to be this host", "has the mountpoint", "the storage host is using", "backup target")
	if err := open.Close(); err != nil {
		t.Fatal(err)
	}
	v.wantAnswer(importing.Prepare, func(r *importing.Request) { r.GUID = "1" }, "no storage host offers")
	v.wantAnswer(importing.Prepare, func(r *importing.Request) { r.Source.Name = "photos" }, "not named pvc-UUID")
	v.wantAnswer(importing.Move, nil, "has undone the import")

	l := v.take()
	if got := realhost.Sh(t, "zfs", "list", "-Ho", "quota,refquota,acltype,sharenfs", l.datasetName()); strings.TrimSpace(got) != "none\t64M\tposix\toff" {
		t.Errorf("the properties are %q", got)
	}
	v.wantAnswer(importing.CheckImport, func(r *importing.Request) { r.Cluster = "staging" }, "belongs to the cluster production")
	l.expandTo(128 << 20)
	removeSnapshot := l.volumeSnapshot("import")
	v.wantAnswer(importing.Return, nil, "still published", "a VolumeSnapshot depends")
	removeSnapshot()
	l.down()
	tarn(t, "trash", "restore", "shop/data")
	v.wantAnswer(importing.Return, nil, "@before-tarn.")
	l.remove() // a late deletion must not reach the dataset
	v.wantFiles(v.request.Source.Share, "data", "kept")
	if got, want := v.ownProperties(), strings.Replace(before, "64M", "128M", 1); got != want || !strings.Contains(realhost.Sh(t, "exportfs"), v.request.Source.Share) {
		t.Errorf("the share is missing, or the properties are\n%s\nwant\n%s", got, want)
	}
}

// createTarget does what targetcli does, with one initiator that may only read.
func (v *foreignVolume) createTarget(device string) {
	realhost.Sh(v.t, "mkdir", "-p", foreignBackstore, oldGroup+"/lun/lun_0", oldGroup+"/np/0.0.0.0:3260", oldACL+"/lun_0")
	for _, s := range [][2]string{{"control", "udev_path=" + device}, {"udev_path", device}, {"wwn/vpd_unit_serial", "old"}, {"enable", "1"}, {"attrib/emulate_tpu", "1"}} {
		v.configure(foreignBackstore+"/"+s[0], s[1])
	}
	realhost.Sh(v.t, "ln", "-s", foreignBackstore, oldGroup+"/lun/lun_0/a")
	realhost.Sh(v.t, "ln", "-s", oldGroup+"/lun/lun_0", oldACL+"/lun_0/a")
	v.configure(oldACL+"/lun_0/write_protect", "1")
	v.configure(oldGroup+"/enable", "1")
	v.request.Source.Share = oldTarget
}

func (v *foreignVolume) configure(file, value string) {
	if err := os.WriteFile(file, []byte(value), 0o600); err != nil {
		v.t.Fatal(err)
	}
}

func importTarget(t *testing.T) {
	v := newForeignVolume(t, kinds[1], 2, "-sV", "64M")
	realhost.Sh(t, "mkfs.ext4", "-q", realhost.Device(t, v.dataset))
	v.whileMounted(func(dir string) { keep(t, dir) })
	v.createTarget("/dev/zvol/" + v.dataset)
	state := func() string {
		return v.ownProperties() + realhost.Sh(t, "cat", foreignBackstore+"/wwn/vpd_unit_serial", foreignBackstore+"/attrib/emulate_tpu", oldACL+"/lun_0/write_protect")
	}
	before := state()
	v.wantAnswer(importing.CheckImport, func(r *importing.Request) { r.Source.Share += "2" }, "another iscsiPort", "does not name that target")
	realhost.Sh(t, "rmdir", oldGroup+"/np/0.0.0.0:3260")
	blank := newForeignVolume(t, kinds[3], 6, "-sV", "64M")
	realhost.Device(t, blank.dataset)
	blank.wantAnswer(importing.CheckImport, func(r *importing.Request) {
		r.Source.IsDisk, r.Source.Share, r.IsBlock, r.IsHostChosen = true, oldTarget, true, true
	}, "serves /dev/zvol/"+v.dataset+" instead")

	l := v.take()
	l.stopPod()
	v.wantAnswer(importing.Return, nil, "@before-tarn.")
	realhost.Sh(t, "zfs", "destroy", v.dataset+"@%") // as that note advises
	if got := state(); got != before {
		t.Errorf("the disk has\n%s\nwant\n%s", got, before)
	}
	v.do(importing.Prepare)
	unrestored := filepath.Dir(oldGroup) + "2"
	realhost.Sh(t, "mkdir", "-p", unrestored+"/tpgt_1")
	v.wantAnswer(importing.Move, nil, "were not saved")
	realhost.Sh(t, "rmdir", unrestored+"/tpgt_1", unrestored)
	v.wantAnswer(importing.Finish, nil, "because Tarn could not") // guests lack targetcli
	v.wantAnswer(importing.Return, nil, "is finished")
	if _, err := os.Stat(filepath.Dir(oldGroup)); err == nil || strings.Contains(realhost.Sh(t, "zfs", "list", "-t", "all"), "@tarn-import") {
		t.Error("the old target or the safety snapshot is left")
	}
	l.up()
	v.wantFiles(l.target(), "data", "kept")
	l.down()
}
