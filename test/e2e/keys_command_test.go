//go:build guest

package e2e

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// The commands of `tarn keys` work with and without the daemon, and a backup restores a key.
func TestKeysCommands(t *testing.T) {
	plugin, _ := startPlugins(t)
	l := create(t, kinds[0].withKey(), "keyed")
	keys := func(want string, args ...string) string {
		t.Helper()
		out, err := host.Daemon.Command(deadline(t), append([]string{"keys"}, args...)...)
		if (err != nil) != strings.HasPrefix(want, "failed") || !strings.Contains(out, want) {
			t.Fatalf("%q: want %q, got %v:\n%s", args, want, err, out)
		}
		return out
	}
	plugin.Rotate()
	keys(`"state": "outdated"`, "status", "--json")
	keys(`"result": "rewrapped"`, "rewrap", "--all", "--json", "--host-root", "/proc/self/root")
	stale := l.zfsProperty("tarn:key")

	if err := host.Daemon.Stop(deadline(t)); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := host.Daemon.Start(context.Background()); err != nil {
			t.Fatal(err)
		}
		l.remove()
	}()
	realhost.Sh(t, "zfs", "unmount", "-u", l.datasetName())
	keys("rekeyed", "rekey", l.id)
	var backups []struct {
		Dataset    string
		Properties map[string]string
	}
	if err := json.Unmarshal([]byte(keys(l.id, "export")), &backups); err != nil {
		t.Fatal(err)
	}
	realhost.Sh(t, "zfs", "set", "tarn:key="+stale, l.datasetName())
	keys("failed: ZFS rejects", "verify")
	for name, value := range backups[0].Properties {
		realhost.Sh(t, "zfs", "set", name+"="+value, backups[0].Dataset)
	}
	keys("verified", "verify", l.id)
}
