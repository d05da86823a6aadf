//go:build guest

package e2e

import (
	"encoding/base64"
	"encoding/hex"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// The report describes volumes that are in use, and holds none of their keys and passwords.
func TestReportHoldsNoSecret(t *testing.T) {
	plugin, _ := startPlugins(t)
	share, disk := create(t, kinds[0], "reported-share"), create(t, kinds[3].withKey(), "reported-disk")
	share.up()
	disk.up()
	const foreign = "password-of-another-tool"
	realhost.Sh(t, "zfs", "set", "org.example:password="+foreign, share.datasetName())
	master := must[chap.Key](t, "read the master key")(chap.ReadKey(filepath.Join(host.Daemon.Dir, "state/master.key")))
	secrets := []string{foreign, master.Hex(), chap.NodeKey(master, "node-1").Hex()}
	for _, key := range plugin.Plaintexts() {
		secrets = append(secrets, string(key), hex.EncodeToString(key), base64.RawStdEncoding.EncodeToString(key))
	}
	wrapped := regexp.MustCompile(`"ciphertext":"([^"]+)"`).FindStringSubmatch(disk.zfsProperty("tarn:key"))
	passwords := must[[]string](t, "find the passwords")(filepath.Glob("/sys/kernel/config/target/iscsi/*/tpgt_1/acls/*/auth/password*"))
	if wrapped == nil || len(passwords) < 2 || len(plugin.Plaintexts()) == 0 {
		t.Fatalf("secrets are missing: wrapped key %q, passwords %q", wrapped, passwords)
	}
	secrets = append(secrets, wrapped[1])
	for _, file := range passwords {
		secrets = append(secrets, strings.TrimSpace(string(must[[]byte](t, file)(os.ReadFile(file)))))
	}

	files := must[map[string]string](t, "unpack")(realdaemon.UnpackReport(strings.NewReader(tarn(t, "report", "-", "--host-root", "/proc/self/root"))))
	for name, content := range files {
		for i, secret := range secrets {
			if strings.Contains(content, secret) {
				t.Errorf("%s holds secret %d", name, i)
			}
		}
	}
	for name, wanted := range map[string][]string{
		"versions.txt": {"/sys/module/zfs/version"}, "config.yaml": {host.Pool.Parent()}, "checks.json": {"zfs version"},
		"volumes.json": {share.id, disk.id}, "staged.json": {share.id, disk.id}, "pools.txt": {"ONLINE"}, "datasets.txt": {disk.datasetName()},
		"exports.txt": {"reported-share", "tpgt_1/np/", "Status: ACTIVATED"}, "mounts.txt": {share.staging()}, "kernel.log": {"Attached SCSI disk"},
		"sessions.txt": {"TARG_SESS_STATE_LOGGED_IN", "iscsi_session", "clientid"}, "daemon/tarn.log": {"--login", "keyformat=raw"},
	} {
		for _, want := range wanted {
			if !strings.Contains(files[name], want) {
				t.Errorf("%s lacks %q:\n%.3000s", name, want, files[name])
			}
		}
	}
	if strings.Contains(files["index.json"], `"error"`) {
		t.Errorf("a part is incomplete:\n%s", files["index.json"])
	}
	for _, l := range []*testVolume{share, disk} {
		l.down()
		l.remove()
	}
}
