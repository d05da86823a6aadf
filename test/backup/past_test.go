//go:build guest && long

package backup

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/unpack"
)

// The workload keeps running while the commands read the data that a replacement has taken from it.
func TestReadingReplacedData(t *testing.T) {
	h := newHost(t, newStore(t), "kms")
	files := h.create("files", "nfs", 8*mib, "encryption=on", "relock=onUnpublish")
	disk := h.create("disk", "ext4", 32*mib, "thin=false")
	write := func(text string) {
		for _, c := range []*claim{files, disk} {
			check(t, os.WriteFile(c.startPod()+"/state", []byte(text), 0o644))
		}
		h.stopPods()
	}
	write("backup")
	h.backup("run", 2)
	write("snapshot")
	h.tarn("snapshots create --namespace shop --name before")
	write("foreign")
	h.sh("zfs", "snapshot", files.dataset()+"@syncoid", disk.dataset()+"@syncoid")
	write("last")
	h.tarn("backup restore --namespace shop --replace --yes")
	trash := h.sh("zfs", "list", "-Hro", "name", h.pool.Parent()+"/.tombstones")
	h.tarn("backup restore --namespace shop --replace --yes")
	if again := h.sh("zfs", "list", "-Hro", "name", h.pool.Parent()+"/.tombstones"); again != trash {
		t.Errorf("the repeated command has replaced the data again; the trash had:\n%s\nand has:\n%s", trash, again)
	}
	t.Log(h.tarn("describe shop/files"))
	files.startPod()

	for snapshot, want := range map[string]string{"before": "snapshot", "syncoid": "foreign", "tarn-trash": "last"} {
		to := t.TempDir()
		_, err := unpack.Tar(strings.NewReader(h.tarn("files get shop/files state --plaintext --snapshot "+snapshot)), to, func(text string) { t.Log(text) })
		check(t, err)
		h.wantState(to, want)
		for _, c := range []*claim{files, disk} {
			copied := *c
			copied.id = regexp.MustCompile(`volumeHandle: (\S+)`).FindStringSubmatch(h.tarn("clone shop/" + c.name + " " + snapshot))[1]
			copied.name = path.Base(copied.id)
			h.wantState(copied.startPod(), want)
			h.stopPods()
		}
	}

	h.tarn("backup restore shop/files shop/disk --undo --yes")
	h.wantState(files.startPod(), "last")
	h.wantState(disk.startPod(), "last")
	h.stopPods()
	h.tarn("trash empty --yes")
}

func (h *host) wantState(dir, want string) {
	h.Helper()
	if got, err := os.ReadFile(dir + "/state"); err != nil || string(got) != want {
		h.Errorf("%s has %q, want %q: %v", dir, got, want, err)
	}
}

func TestAReadOfTheTrashYieldsToItsRemoval(t *testing.T) {
	h := newHost(t, newStore(t))
	c := h.create("data", "nfs", 8*mib, "keepDeleted=1d")
	c.publish()
	check(t, writeAt(c.path()+"/large", 16*mib, random(1)))
	h.stopPods()
	c.remove()
	h.wantError(c.stallRead("tarn-trash", func() { h.tarn("trash empty --yes") }), "removal from the trash")
	h.wantNoVolume()
}

// Once any dataset of a pool has had a limit, ZFS lists read-only counts among the properties of those below it.
func TestAdoptAnEncryptedCloneBelowALimit(t *testing.T) {
	h := newHost(t, newStore(t))
	zpool, _, _ := strings.Cut(h.pool.Parent(), "/")
	old, key := zpool+"/old", t.TempDir()+"/key"
	check(t, os.WriteFile(key, []byte("a long passphrase"), 0o600))
	h.sh("zfs", "create", "-o", "snapshot_limit=100", "-o", "filesystem_limit=100", old)
	h.sh("zfs", "create", "-o", "encryption=on", "-o", "keyformat=passphrase", "-o", "keylocation=file://"+key, "-o", "refquota=8M", old+"/root")
	h.sh("zfs", "snapshot", old+"/root@base")
	h.sh("zfs", "clone", "-o", "refquota=8M", old+"/root@base", old+"/clone")
	h.sh("zfs", "unmount", old+"/clone")
	h.tarn("adopt --protocol nfs " + old + "/clone")
	if list := h.sh("zfs", "list", "-H", "-o", "name", "-t", "all", "-r", zpool); strings.Contains(list, "@.move") || strings.Contains(list, old+"/clone") {
		t.Errorf("the datasets are:\n%s", list)
	}
}
