//go:build guest

package e2e

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAReplacedKeyFileChangesNoTarget(t *testing.T) {
	disk := create(t, kinds[3], "key-file")
	disk.up()
	before, file := configfsTree(t), filepath.Join(host.Daemon.Dir, "state/master.key")
	restartWith := func(key []byte) {
		if err := errors.Join(host.Daemon.Stop(deadline(t)), os.WriteFile(file, key, 0o600), host.Daemon.Start(deadline(t))); err != nil {
			t.Fatal(err)
		}
	}
	key := must[[]byte](t, "read the master key")(os.ReadFile(file))
	restartWith([]byte(strings.Repeat("ab", 32) + "\n"))
	after := configfsTree(t)
	out, err := host.Daemon.Command(deadline(t), "check")
	restartWith(key)
	if len(before) == 0 || !maps.Equal(before, after) {
		t.Error("the target is missing, or has changed")
	}
	if !strings.Contains(out, "in use with another master key") {
		t.Errorf("tarn check does not report the key: %v\n%s", err, out)
	}
	disk.down()
}
