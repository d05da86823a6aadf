//go:build guest

package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// An older copy of the pool has the same targets and file handles, and the node's writes would
// succeed on it. The node must wait for the original, whose GUID has changed in the meantime.
func TestNodeWaitsWhileAnOlderCopyIsImported(t *testing.T) {
	pool := startMovable(t)
	copyDir := t.TempDir()
	var volumes []*testVolume
	for _, k := range kinds[:2] {
		v := create(t, k, k.word())
		v.up()
		volumes = append(volumes, v)
	}
	realhost.Sh(t, "zpool", "reguid", pool.Name)
	wantOutput(t, "pool drain p", "is drained")
	realhost.Sh(t, "zpool", "export", pool.Name)
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	var writers []*exec.Cmd
	for _, v := range volumes {
		w := exec.CommandContext(ctx, "dd", "of="+v.data(), "oflag=sync", "status=none")
		w.Stdin, w.Stderr = strings.NewReader("during\n"), os.Stderr
		if err := w.Start(); err != nil {
			t.Fatal(err)
		}
		writers = append(writers, w)
	}

	realhost.Sh(t, "cp", "--sparse=always", filepath.Join(pool.Dir, pool.Name+".img"), copyDir)
	realhost.Sh(t, "zpool", "import", "-N", "-o", "cachefile=none", "-d", copyDir, pool.Name, "copy")
	realhost.Sh(t, "zpool", "reguid", "copy")
	realhost.Sh(t, "zpool", "export", "copy")
	realhost.Sh(t, "zpool", "import", "-o", "cachefile=none", "-d", copyDir, "copy", pool.Name)
	poll.Until(t, "the node's refusal of both protocols", func() bool {
		out, err := host.Daemon.Command(deadline(t), "directory")
		return err == nil && strings.Count(out, "online") == 2 && strings.Contains(out, "an older copy would corrupt")
	})
	wantOutput(t, "pool drain p", "is drained")
	realhost.Sh(t, "zpool", "export", pool.Name)

	realhost.Sh(t, "zpool", "import", "-o", "cachefile=none", "-d", pool.Dir, pool.Name)
	for i, v := range volumes {
		if err := writers[i].Wait(); err != nil {
			t.Fatalf("write to %s: %v", v.id, err)
		}
		v.nodeUnpublish()
		v.unstage()
		v.up() // a new mount reads from the pool
		if got := must[[]byte](t, "read")(os.ReadFile(v.data())); string(got) != "during\n" {
			t.Errorf("%s holds %q", v.id, got)
		}
		v.down()
	}
}
