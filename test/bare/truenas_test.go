//go:build guest && long

package bare

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// exportLikeTrueNAS creates and exports the pool tank on a file in dir. Like a pool of TrueNAS, it
// has an alternate root, NFSv4 ACLs, and a hexadecimal key in a file that the next host lacks.
func exportLikeTrueNAS(t *testing.T, dir, key string) {
	t.Helper()
	must(t, errors.Join(os.WriteFile(dir+"/old.key", []byte(key), 0o600), os.Mkdir(dir+"/files", 0o755), os.WriteFile(dir+"/files/data", []byte("disk"), 0o644)))
	realhost.Sh(t, "truncate", "-s", "256M", dir+"/pool.img")
	realhost.Sh(t, "zpool", "create", "-R", dir+"/mnt", "-O", "acltype=nfsv4", "-O", "aclmode=passthrough",
		"-O", "encryption=on", "-O", "keyformat=hex", "-O", "keylocation=file://"+dir+"/old.key", "tank", dir+"/pool.img")
	realhost.Sh(t, "zfs", "create", "-p", "-o", "refquota=32M", "tank/k8s/pvc-1")
	must(t, os.WriteFile(dir+"/mnt/tank/k8s/pvc-1/data", []byte("share"), 0o644))
	realhost.Sh(t, "zfs", "create", "-V", "32M", "tank/k8s/pvc-2")
	realhost.Sh(t, "udevadm", "settle")
	realhost.Sh(t, "mkfs.ext4", "-q", "-d", dir+"/files", "/dev/zvol/tank/k8s/pvc-2")
	realhost.Sh(t, "udevadm", "settle")
	realhost.Sh(t, "zpool", "export", "tank")
	must(t, os.Remove(dir+"/old.key"))
}

func TestTheWayFromTrueNAS(t *testing.T) {
	dir, key := t.TempDir(), strings.Repeat("5a", 32)
	exportLikeTrueNAS(t, dir, key)
	must(t, os.WriteFile(dir+"/tank.key", []byte(key+"\n"), 0o600))
	d := &realdaemon.Daemon{Dir: dir + "/tarn", Pool: "tank=tank/csi", Args: []string{"--mode", "controller", "--master-key-file", dir + "/master.key"}}
	realhost.Sh(t, "../../bin/tarn", "key", "--create", "--master-key-file", dir+"/master.key")
	t.Cleanup(func() {
		d.Kill()
		realhost.Sh(t, "udevadm", "settle")
		realhost.Sh(t, "zpool", "destroy", "tank")
	})

	text, err := os.ReadFile("../../docs/other-systems.md")
	must(t, err)
	page := markdown.Parse(strings.NewReplacer("/dev/disk/by-id", dir, "/etc/zfs/keys", dir).Replace(string(text)))
	for _, b := range page.Section("from-truenas") {
		for line := range strings.Lines(b.Text) {
			words := strings.Fields(line)
			if words[0] != "tarn" {
				realhost.Sh(t, words[0], words[1:]...)
			} else if out, err := d.Command(t.Context(), words[1:]...); err != nil {
				t.Fatalf("%s: %v\n%s", line, err, out)
			}
			if strings.Contains(line, "zfs create") { // the step ends with the installation
				must(t, d.Start(t.Context()))
			}
		}
	}

	realhost.Sh(t, "zfs", "mount", "-a")
	if got, err := os.ReadFile("/tank/csi/pvc-1/data"); string(got) != "share" {
		t.Errorf("the filesystem holds %q, %v", got, err)
	}
	realhost.Sh(t, "udevadm", "settle")
	if got := realhost.Sh(t, "debugfs", "-R", "cat data", "/dev/zvol/tank/csi/pvc-2"); !strings.Contains(got, "disk") {
		t.Errorf("the zvol holds %q", got)
	}
}
