//go:build vm

package install

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/vm"
)

// TestInstall builds the release files of the last commit, and follows the story on each system.
func TestInstall(t *testing.T) {
	files := filepath.Join(t.TempDir(), "files")
	t.Log(run(t, "test/install/build", append([]string{files}, commands(t, guide)[buildSection]...)...))
	for _, suite := range []string{"bookworm", "trixie"} {
		t.Run(suite, func(t *testing.T) {
			t.Parallel()
			followStory(t, suite, files)
		})
	}
}

func followStory(t *testing.T, suite, files string) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tree, err := filepath.Abs(root)
	must(err)
	ctx, dir := t.Context(), t.TempDir()
	guest := vm.Guest{Tree: tree, Name: fmt.Sprint(suite, "-", os.Getpid()), Image: suite, Lifetime: 2 * time.Hour}
	emptyRoot, err := guest.Cached(ctx, "systemd-root")
	must(err)
	run(t, "cp", "--sparse=always", emptyRoot, dir+"/root")
	options := []string{"--root", dir + "/root", "--disk", dir + "/a:2G", "--disk", dir + "/b:2G", "--net", dir + ":1", "--share", files}
	must(guest.Boot(ctx, options...))
	t.Cleanup(func() { must(guest.Kill(context.WithoutCancel(ctx))) })
	for _, s := range story {
		start, out := time.Now(), ""
		args := []string{"bash", "test/install/steps.sh", s.name}
		if s.page != "" {
			args = append(args, commands(t, s.page)[s.name]...)
		}
		if s.name == reboot {
			must(guest.Stop(ctx))
			must(guest.Boot(ctx, options...))
		} else if out, err = guest.Output(ctx, args...); err != nil {
			t.Fatalf("%s: %s\n%v", s.name, out, err)
		}
		t.Logf("%s: %s passed in %s\n%s", suite, s.name, time.Since(start).Round(time.Second), out)
	}
}

// run runs a program in the checkout and returns its standard output.
func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = root, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
