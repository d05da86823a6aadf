//go:build vm

package backup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/vm"
)

// TestPowerCuts boots a host until TestBoot no longer cuts its power. The pool and the root disk lose their unflushed writes.
func TestPowerCuts(t *testing.T) {
	tree, err := realdaemon.Root()
	if err != nil {
		t.Fatal(err)
	}
	run := func(tool string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), tool, args...)
		cmd.Dir, cmd.Stderr = tree, os.Stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(tool, err)
		}
		return strings.TrimSpace(string(out))
	}
	dir := t.TempDir()
	offsite := filepath.Join(dir, "offsite")
	run("hack/go", "test", "-c", "-vet=off", "-tags", "guest,long,power", "-o", offsite+"/backup.test", "./test/backup")
	run("cp", "--sparse=always", run("hack/vm/image")+"/root.ext4", dir+"/root")
	run("/usr/sbin/tune2fs", "-j", dir+"/root") // the image has no journal, and nothing runs fsck
	guest := vm.Guest{Tree: tree, Name: fmt.Sprint("backup-", os.Getpid()), Lifetime: 20 * time.Minute}
	for cuts := 0; ; cuts++ {
		out, err := guest.Runner(t.Context(), "--cached", "--coarse-time", "--root", dir+"/root", "--disk", dir+"/pool:1G", "--share", offsite, "--share", run("hack/backup-tools"),
			"--", "env", "--chdir=test/backup", "/mnt/offsite/backup.test", "-test.v", "-test.run=^TestBoot$", fmt.Sprint("-boot=", cuts)).CombinedOutput()
		if err == nil && cuts > 0 {
			t.Logf("after %d cuts:\n%s", cuts, out)
			return
		}
		if !vm.IsGone(err) || os.Remove(offsite+"/cut") != nil {
			t.Fatalf("after %d cuts: %v\n%s", cuts, err, out)
		}
		t.Log("cut", cuts+1)
	}
}
