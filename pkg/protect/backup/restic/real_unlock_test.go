//go:build restic

package restic

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// holdLock starts a process with a name of its own, which has a lock until the test ends.
func (f *fixture) holdLock(name string) {
	program, before := filepath.Join(f.t.TempDir(), name), len(f.files("locks/*"))
	ok(f.t, os.Symlink(must(exec.LookPath("restic")), program))
	cmd := exec.CommandContext(f.t.Context(), program, "backup", "--stdin", "--no-cache", "--repo", f.dir)
	cmd.Env = []string{"RESTIC_PASSWORD=" + f.env["RESTIC_PASSWORD"]}
	must(cmd.StdinPipe())
	ok(f.t, cmd.Start())
	f.t.Cleanup(func() { fails(f.t, cmd.Wait(), "killed") })
	poll.Until(f.t, name+" has a lock", func() bool {
		locks := f.files("locks/*")
		return len(locks) > before && !slices.ContainsFunc(locks, func(l string) bool { return strings.Contains(l, "-tmp-") })
	})
}

// reboot makes all present locks older than the boot.
func (f *fixture) reboot() {
	boot := time.Now()
	f.config.Uptime = func() (time.Duration, error) { return time.Since(boot), nil }
}

func TestALockOfAnEarlierBootIsStaleAlthoughItsPIDExists(t *testing.T) {
	f := newFixture(t)
	f.holdLock("postgres")
	f.reboot()
	ok(t, f.Prune(t.Context()))
	f.ran("prune list cat unlock prune")
}

func TestLocksInUseSurviveTheCleanupAfterABoot(t *testing.T) {
	for name, prepare := range map[string]func(*fixture){
		"a lock of this boot":    func(f *fixture) { f.reboot(); f.holdLock("backup-tool") },
		"a step of the clock":    func(f *fixture) { f.holdLock("restic"); f.reboot() },
		"a process that is late": func(f *fixture) { f.reboot(); ok(f.t, f.lockers.Acquire(f.t.Context(), 1)) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.holdLock("postgres")
			prepare(f)
			locks := f.files("locks/*")
			ok(t, f.Unlock(t.Context()))
			equal(t, f.files("locks/*"), locks)
		})
	}
}
