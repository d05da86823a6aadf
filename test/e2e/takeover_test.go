//go:build guest

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// foreignBackstore is where `targetcli /backstores/block create` puts a disk.
const foreignBackstore = "/sys/kernel/config/target/core/iblock_7/pvc-1"

// adoption runs the host's commands of docs/migrating.md for one volume of another driver.
type adoption struct {
	t       *testing.T
	kind    kind
	dataset string
}

func TestTakeoverFromAnotherDriver(t *testing.T) {
	t.Cleanup(func() { realhost.Sh(t, "rm", "-f", "/etc/exports.d/zfs.exports", "/etc/exports.d/zfs.exports.lock") }) // from sharenfs
	for _, k := range kinds[:2] {
		t.Run(k.name, func(t *testing.T) {
			o := adoption{t, k, host.Pool.Name + "/k8s/pvc-1"}
			o.provision()
			if out, err := host.Daemon.Command(deadline(t), "adopt", o.dataset, "--protocol", k.protocol()); err == nil {
				t.Fatalf("the volume was adopted while the other driver exports it: %s", out)
			}
			if out := o.follow("adopt-any-dataset"); !strings.Contains(out, "name: pvc-1") || !strings.Contains(out, "name: data") || strings.Count(out, "storageClassName: tarn-nfs") != 1 {
				t.Errorf("the manifests are:\n%s", out)
			}

			l := newTestVolume(t, k, "pvc-1", "p/pvc-1", map[string]string{"protocol": k.protocol()})
			l.up()
			o.wantFiles(l.target(), "kept")
			writeFile(t, l.data(), "data")
			l.stopPod()

			realhost.Unmounting(t, "zfs", "rename", l.datasetName(), o.dataset)
			if _, isListed := inventory(t)[l.id]; isListed {
				t.Error("Tarn still lists the volume")
			}
			l.remove() // a late deletion must not reach the dataset
			o.whileMounted(func(dir string) { o.wantFiles(dir, "data", "kept") })
		})
	}
}

func (o adoption) isDisk() bool { return o.kind.protocol() != "nfs" }

// provision creates and exports the volume as democratic-csi does.
func (o adoption) provision() {
	t := o.t
	t.Cleanup(func() { realhost.Unmounting(t, "zfs", "destroy", "-r", filepath.Dir(o.dataset)) })
	if o.isDisk() {
		realhost.Sh(t, "zfs", "create", "-ps", "-V", "64M", o.dataset)
		realhost.Sh(t, "mkfs.ext4", "-q", realhost.Device(t, o.dataset))
	} else {
		realhost.Sh(t, "zfs", "create", "-p", "-o", "refquota=64M", "-o", "sharenfs=on", o.dataset)
	}
	o.whileMounted(func(dir string) { keep(t, dir) })
	if o.isDisk() {
		realhost.Sh(t, "mkdir", "-p", foreignBackstore)
		for _, setting := range [][2]string{{"control", "udev_path=" + realhost.Device(t, o.dataset)}, {"enable", "1"}} {
			if err := os.WriteFile(filepath.Join(foreignBackstore, setting[0]), []byte(setting[1]), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// follow returns the output of the last command. For a disk, it removes the backstore instead of the share.
func (o adoption) follow(heading string) (out string) {
	t := o.t
	text := string(must[[]byte](t, "read the page")(os.ReadFile("../../docs/migrating.md")))
	page := markdown.Parse(strings.NewReplacer("tank/", host.Pool.Name+"/", "--protocol nfs", "--protocol "+o.kind.protocol()).Replace(text))
	if o.isDisk() {
		realhost.Sh(t, "rmdir", foreignBackstore, filepath.Dir(foreignBackstore))
	}
	for line := range strings.Lines(page.Section(heading)[0].Text) {
		if words := strings.Fields(line); words[0] == "tarn" {
			out = tarn(t, words[1:]...)
		} else if !o.isDisk() {
			realhost.Unmounting(t, words[0], words[1:]...)
		}
	}
	return out
}

func (o adoption) whileMounted(use func(dir string)) {
	if !o.isDisk() {
		use(strings.TrimSpace(realhost.Sh(o.t, "zfs", "get", "-Ho", "value", "mountpoint", o.dataset)))
		return
	}
	dir := o.t.TempDir()
	realhost.Sh(o.t, "mount", realhost.Device(o.t, o.dataset), dir)
	defer realhost.Sh(o.t, "umount", dir)
	use(dir)
}

// wantFiles expects exactly the given files, each of which holds its name.
func (o adoption) wantFiles(dir string, want ...string) {
	o.t.Helper()
	var got []string
	for _, entry := range must[[]os.DirEntry](o.t, "list the volume")(os.ReadDir(dir)) {
		if !entry.IsDir() {
			got = append(got, string(must[[]byte](o.t, "read")(os.ReadFile(filepath.Join(dir, entry.Name())))))
		}
	}
	if !slices.Equal(got, want) {
		o.t.Errorf("the files hold %q, want %q", got, want)
	}
}
