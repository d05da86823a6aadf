//go:build guest

// Package backup tests backups with the built daemon, real ZFS, restic and rclone's servers.
// Each test has its own pool, daemon and target.
package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

const (
	timeout = 10 * time.Minute
	mib     = 1 << 20
)

// patiently leaves the emulated processor to the daemon.
var patiently = poll.Within(4*time.Minute).Between(100*time.Millisecond, 3*time.Second)

// host is a storage host that is also its only node.
type host struct {
	*testing.T
	pool   realdaemon.Pool
	daemon *realdaemon.Daemon
	target *target
	// router can be nil. Otherwise commands use its configuration, and not that of daemon.
	router *realdaemon.Daemon
	// unpublish holds the steps that release the published volumes.
	unpublish []func()
}

func check(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// newHost starts a daemon on a new pool, with a new KMS of each given name.
func newHost(t *testing.T, to *target, kms ...string) *host {
	dir, err := os.MkdirTemp("", "tank")
	check(t, err)
	h := hostAt(t, dir, to)
	firstHost.Do(func() { h.sh("dmesg", "--clear") }) // other packages have used this guest
	check(t, h.pool.Up(t.Context()))
	t.Cleanup(h.destroy)
	for _, name := range kms {
		h.daemon.Args = append(h.daemon.Args, "--kms", name+"="+fakekms.Start(t).Endpoint())
	}
	h.restart()
	return h
}

// hostAt configures a host without creating its pool.
func hostAt(t *testing.T, dir string, to *target) *host {
	h := &host{T: t, pool: realdaemon.Pool{Name: filepath.Base(dir), Dir: dir}, target: to}
	h.daemon = &realdaemon.Daemon{Dir: filepath.Join(dir, "daemon"), Pool: "p=" + h.pool.Parent(),
		Args: []string{"--config", to.configure(dir), "--reconcile-interval", "12h"}}
	h.sh("mount", "--make-rshared", "/") // as under systemd
	return h
}

func (h *host) restart() {
	h.Helper()
	h.daemon.Kill()
	check(h, h.daemon.Start(h.deadline()))
}

// destroy removes the pool and all state. It is idempotent.
func (h *host) destroy() {
	if h.daemon == nil {
		return
	}
	defer func() {
		h.daemon.Kill()
		h.checkLogs()
		h.daemon = nil
		realhost.Unmounting(h, "zpool", "destroy", h.pool.Name)
		check(h, realdaemon.RemoveDir(h.pool.Dir))
	}()
	h.stopPods()
}

var firstHost sync.Once

var kernelTrouble = regexp.MustCompile(`.*(BUG:|WARNING:|PANIC|VERIFY|Oops|Call Trace|blocked for more than|Out of memory|EXT4-fs error|Corruption).*`)

func (h *host) checkLogs() {
	if log := h.sh("dmesg", "--read-clear"); kernelTrouble.MatchString(log) {
		h.Errorf("the kernel has logged %q:\n%s", kernelTrouble.FindString(log), log)
	}
	log := h.daemon.Log()
	if strings.Contains(log, password) || strings.Contains(log, secretKey) {
		h.Error("the daemon has logged a secret")
	}
	if h.Failed() {
		h.Logf("the end of the daemon's log:\n%s", log[max(0, len(log)-40_000):])
	}
}

// deadline returns a context that also works during the cleanup.
func (h *host) deadline() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	h.Cleanup(cancel)
	return ctx
}

func (h *host) sh(tool string, args ...string) string {
	h.Helper()
	return strings.TrimSpace(realhost.Sh(h, tool, args...))
}

func (h *host) try(command string) (string, error) {
	return cmp.Or(h.router, h.daemon).Command(h.deadline(), strings.Fields(command)...)
}

func (h *host) tarn(command string) string {
	h.Helper()
	began := time.Now()
	out, err := h.try(command)
	h.Logf("tarn %s: %.1f s", command, time.Since(began).Seconds())
	check(h, err)
	return out
}

// backup runs a command below `tarn backup`, which must return count backups.
func (h *host) backup(command string, count int) []backup.Row {
	h.Helper()
	rows := h.rows(command)
	if len(rows) != count {
		h.Fatalf("got %d backups, want %d: %+v", len(rows), count, rows)
	}
	return rows
}

func (h *host) rows(command string) []backup.Row {
	h.Helper()
	var r backup.Result
	check(h, json.Unmarshal([]byte(h.tarn("backup "+command+" --json")), &r))
	for _, warning := range r.Warnings {
		h.Log("warning:", warning)
	}
	return r.Backups
}

func (h *host) refuses(command, pattern string) {
	h.Helper()
	_, err := h.try(command)
	h.wantError(err, pattern)
}

func (h *host) wantError(err error, pattern string) {
	h.Helper()
	if err == nil || !regexp.MustCompile(pattern).MatchString(err.Error()) {
		h.Errorf("got the error %v, want %q", err, pattern)
	} else {
		h.Log(err)
	}
}

var temporaryName = regexp.MustCompile(`.*[@/]\.(backup|restore)\..*`)

func (h *host) datasets() string {
	return h.sh("zfs", "list", "-Hro", "name", "-t", "all", h.pool.Name)
}

// wantClean waits until no temporary snapshot or dataset is left.
func (h *host) wantClean() {
	h.Helper()
	patiently.Retry(h, "the cleanup", func() error {
		if left := temporaryName.FindAllString(h.datasets(), -1); left != nil {
			return fmt.Errorf("%q remain", left)
		}
		return nil
	})
}
