//go:build guest

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// The procedures of the encryption page work on a volume that is in use.
func TestKeyProceduresOfTheManual(t *testing.T) {
	a, b := startPlugins(t)
	k := kinds[0].withKey()
	k.parameters["relock"] = "onUnpublish"
	l := create(t, k, "manual")
	l.up()
	writeFile(t, l.data(), "data")

	page := markdown.Parse(string(must[[]byte](t, "read the page")(os.ReadFile("../../docs/encryption.md"))))
	names := strings.NewReplacer("tank/pvc-1", l.id, "/root/", t.TempDir()+string(filepath.Separator), "local", "a", "vault", "b")
	follow := func(heading string) {
		t.Helper()
		ran := 0
		for _, block := range page.Section(heading) {
			for _, c := range must[[]markdown.Command](t, heading)(block.Commands()) {
				wantOutput(t, names.Replace(strings.Join(c.Argv[1:], " ")))
				ran++
			}
		}
		if ran == 0 {
			t.Fatalf("the section %s has no commands", heading)
		}
	}
	wantFailure := func(text string, args ...string) {
		t.Helper()
		if out, err := host.Daemon.Command(deadline(t), args...); err == nil || !strings.Contains(out, text) {
			t.Fatalf("%q did not fail with %q: %v\n%s", args, text, err, out)
		}
	}

	a.Rotate()
	follow("rotate-the-key-of-the-kms")
	follow("replace-the-key-of-a-volume")
	follow("move-keys-to-another-kms")
	lastExport := filepath.Join(host.Daemon.Dir, "state/last-export.json")
	defer os.Remove(lastExport)
	if _, err := os.Stat(lastExport); err != nil {
		t.Errorf("the export is not recorded: %v", err)
	}
	a.Replace()

	realhost.Sh(t, "zfs", "inherit", "tarn:key", l.datasetName())
	wantFailure("0 current and 3 earlier", "keys", "export", "--output", names.Replace("/root/volume-keys.json"))
	follow("restore-a-wrapped-key")

	// The KMS is down when the pod stops, and returns without its key.
	b.Set(fakekms.Behavior{Healthz: "sealed"})
	l.nodeUnpublish()
	l.unstage()
	wantOutput(t, "unpublish manual node-1")
	b.Replace()
	b.Set(fakekms.Behavior{})
	wantFailure("refused", "keys", "status")
	wantFailure("cannot be unlocked again", "check")
	l.up()
	l.nodeUnpublish()
	l.unstage()
	wantOutput(t, "unpublish manual node-1")
	if got := l.zfsProperty("keystatus"); got != "available" {
		t.Fatalf("the last copy of the key is %s", got)
	}
	follow("the-kms-key-is-lost")
	if got := l.zfsProperty("keystatus"); got != "unavailable" {
		t.Errorf("the rescued key is still %s", got)
	}
	l.up()
	if got := must[[]byte](t, "read")(os.ReadFile(l.data())); string(got) != "data" {
		t.Errorf("the volume holds %q", got)
	}
	l.down()
}
