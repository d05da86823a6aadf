//go:build guest && long

package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// interruptible lists the commands that each fault meets. After a failed run, forget would not prune.
var interruptible = []string{"forget shop/old --yes", "run shop/data", "run shop/db", "restore shop/data --as trial/", "restore shop/db --as trial/"}

// prepareFaults leaves two volumes that have changed since their backups, and the backup of a deleted one.
func (h *host) prepareFaults() (claims []*claim, contents []string) {
	old := h.create("old", "nfs", 8*mib)
	old.change()
	h.backup("run", 1)
	old.remove()
	claims, contents = h.pair()
	for _, c := range claims {
		c.change()
	}
	return claims, contents
}

// wantRecovery requires that no interrupted backup counts, and that all commands work without a repair.
func (h *host) wantRecovery(claims []*claim, contents []string) {
	h.wantClean()
	for i, c := range claims {
		c.wantBackup(contents[i])
	}
	h.backup("run --namespace shop", 2)
	h.tarn("backup forget --expired --yes")
	h.tarn("backup verify")
	for _, c := range claims {
		c.wantBackup(h.content(c.path()))
	}
}

func (h *host) survives(fault func(command string)) {
	claims, contents := h.prepareFaults()
	for _, command := range interruptible {
		fault(command)
	}
	h.wantRecovery(claims, contents)
}

// resticOf returns the daemon's child that works for a command.
func (h *host) resticOf(command string) int {
	verb := map[string]string{"run": "backup", "forget": "prune", "restore": "(restore|dump .*/disk)"}[strings.Fields(command)[0]]
	pid, err := strconv.Atoi(h.sh("pgrep", "--parent", strconv.Itoa(h.daemon.PID()), "--full", "restic "+verb))
	check(h, err)
	return pid
}

func TestKilledRestic(t *testing.T) {
	h := newProxiedHost(t, "")
	h.survives(func(command string) {
		p := h.begin(command)
		check(t, unix.Kill(h.resticOf(command), unix.SIGKILL))
		h.wantError(p.wait(), "restic .*killed")
	})
}

func TestKilledDaemon(t *testing.T) {
	h := newProxiedHost(t, "")
	h.survives(func(command string) {
		p := h.begin(command)
		restic := h.resticOf(command)
		h.daemon.Kill()
		patiently.Until(t, "restic ends with the daemon", func() bool { return unix.Kill(restic, 0) == unix.ESRCH })
		h.wantError(p.wait(), "daemon")
		h.restart()
	})
}

func TestHungTarget(t *testing.T) {
	h := newProxiedHost(t, "timeout: 15s")
	h.survives(func(command string) { h.wantError(h.begin(command).wait(), "no progress") })
}

func TestFullTarget(t *testing.T) {
	h := newProxiedHost(t, "timeout: 15s")
	claims, contents := h.prepareFaults()
	store, run := filepath.Dir(h.target.dir), h.begin("run shop/data")
	h.sh("mount", "-o", fmt.Sprint("remount,size=", 4*mib), store)
	h.fill(store)
	h.wantError(run.finish(), "space")
	for _, command := range []string{"run shop/db", "forget shop/old --yes"} {
		// The removal of a stale lock would make room.
		h.follow("restic unlock")
		h.fill(store)
		h.refuses("backup "+command, "space")
	}
	claims[0].wantBackup(contents[0])
	h.sh("mount", "-o", "remount,size=1G", store)
	h.wantRecovery(claims, contents)
}

func TestWrongPassword(t *testing.T) {
	h := newProxiedHost(t, "")
	claims, contents := h.prepareFaults()
	run := h.begin("run shop/data") // saves its data, but no receipt
	check(t, os.WriteFile(h.pool.Dir+"/offsite.env", []byte(strings.Replace(secrets, password, "mistyped", 1)), 0o600))
	h.wantError(run.finish(), "RESTIC_PASSWORD")
	for _, command := range append([]string{"init", "verify"}, interruptible...) {
		h.refuses("backup "+command, "RESTIC_PASSWORD")
	}
	h.target.configure(h.pool.Dir)
	h.wantRecovery(claims, contents)
}
