//go:build guest

package e2e

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/keysave"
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
	saved := keysave.Of(must[chap.Key](t, "parse the master key")(chap.ParseKey(string(key))), nil)
	if err := (keysave.File{StateDir: filepath.Dir(file)}).Record(keysave.NewSave(saved, time.Now(), false)); err != nil {
		t.Fatal(err)
	}
	restartWith([]byte(strings.Repeat("ab", 32) + "\n"))
	after := configfsTree(t)
	out, err := host.Daemon.Command(deadline(t), "check")
	if err := os.Remove(filepath.Join(filepath.Dir(file), "last-save.json")); err != nil {
		t.Error(err)
	}
	restartWith(key)
	if len(before) == 0 || !maps.Equal(before, after) {
		t.Error("the target is missing, or has changed")
	}
	if !strings.Contains(out, "in use with another master key") || !strings.Contains(out, "which lacks the master key") {
		t.Errorf("tarn check does not report the key: %v\n%s", err, out)
	}
	disk.down()
}
