//go:build guest

package e2e

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// A closed parent keeps the host's users out, and lets all pods in.
func TestClosedParent(t *testing.T) {
	parent := strings.TrimSpace(realhost.Sh(t, "zfs", "get", "-H", "-o", "value", "mountpoint", host.Pool.Parent()))
	// The user starts in dir, because the test's own directories are private.
	touchAsUser := func(dir, name string) error {
		cmd := exec.CommandContext(deadline(t), "touch", "/proc/self/fd/3/"+name)
		start := must[*os.File](t, "open the directory")(os.Open(dir))
		defer start.Close()
		cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{start}, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
		return cmd.Run()
	}
	newVolume := func(name, key, value string) *testVolume {
		k := kinds[0]
		k.parameters = maps.Clone(k.parameters)
		k.parameters["mode"], k.parameters[key] = "0777", value
		return create(t, k, name)
	}
	// A parent of version 0.6.0 is open.
	file := filepath.Join(t.TempDir(), "tarn.yaml")
	writeFile(t, file, "closeParents: false\n")
	startPlugins(t, "--config", file) // restarts the daemon
	restartWithDefaults := func() {
		if err := errors.Join(os.Truncate(file, 0), host.Daemon.Stop(deadline(t)), host.Daemon.Start(deadline(t))); err != nil {
			t.Fatal(err)
		}
	}
	realhost.Sh(t, "chmod", "755", parent)
	earlier := newVolume("closed-earlier", "squash", "none")
	earlier.up()
	if err := touchAsUser(parent, "closed-earlier/open"); err != nil {
		t.Fatalf("a user cannot write below an open parent: %v", err)
	}

	restartWithDefaults()
	if touchAsUser(parent, "closed-earlier/closed") == nil {
		t.Error("a user of the host can write to a volume")
	}
	wantMode := func(want string) {
		t.Helper()
		if got := strings.TrimSpace(realhost.Sh(t, "stat", "--format", "%a", parent)); got != want {
			t.Errorf("the parent has the mode %s, want %s", got, want)
		}
	}
	wantMode("700") // not even the anonymous group
	use := func(l *testVolume) {
		if err := touchAsUser(l.target(), "pod"); err != nil {
			t.Errorf("the pod of %s cannot write: %v", l.id, err)
		}
		l.down()
	}
	use(earlier)
	for _, squash := range []string{"root", "all"} {
		l := newVolume("closed-"+squash, "squash", squash)
		l.up()
		use(l)
	}

	// An export of the parent itself squashes root on the way to the volumes.
	realhost.Sh(t, "zfs", "set", "sharenfs=ro", host.Pool.Parent())
	restartWithDefaults()
	wantMode("710")
	below := newVolume("closed-below-export", "squash", "none")
	below.up()
	use(below)
	realhost.Sh(t, "zfs", "inherit", "sharenfs", host.Pool.Parent())
	realhost.Sh(t, "rm", "/etc/exports.d/zfs.exports", "/etc/exports.d/zfs.exports.lock")
	restartWithDefaults()
	wantMode("700")

	local := newVolume("closed-local", "localAccess", "true")
	if local.up(); !local.isLocal() {
		t.Error("the volume uses the network")
	}
	use(local)
}
