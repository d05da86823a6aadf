package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// The find of BusyBox and of macOS lacks -printf. The lines must then give no image, because it would have only zeros.
func TestJoiningSegmentsStopsIfFindFails(t *testing.T) {
	page, err := os.ReadFile("../../docs/backup-rescue.md")
	if err != nil {
		t.Fatal(err)
	}
	var lines string
	for _, b := range markdown.Parse(string(page)).Blocks {
		if strings.Contains(b.Text, "joined/disk.img") {
			lines = b.Text
		}
	}
	const restic = "restic() { mkdir -p joined/parts/0/0 && echo 4 > joined/parts/size && printf data > joined/parts/0/0/0; }\n"
	for find, want := range map[string]string{"": "data", "find() { return 1; }\n": ""} {
		cmd := exec.CommandContext(t.Context(), "bash")
		cmd.Dir, cmd.Stdin = t.TempDir(), strings.NewReader(restic+find+lines)
		out, runErr := cmd.CombinedOutput()
		image, readErr := os.ReadFile(filepath.Join(cmd.Dir, "joined/disk.img"))
		if wantsImage := want != ""; string(image) != want || (runErr == nil) != wantsImage || (readErr == nil) != wantsImage {
			t.Errorf("with %q, the image is %q (%v), and the lines end with %v: %s", find, image, readErr, runErr, out)
		}
	}
}
