package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/poll"
)

func TestCommandsReportAChangedConfiguration(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "tarn.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte("mode: node\nprotocols: nfs\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("")
	p := start(t, "--config="+file)
	// The commands lack most of the daemon's flags, as they do next to a systemd unit.
	run := func(args ...string) string {
		out, _ := command(t, append(args, "--config="+file, "--run-dir="+p.dir+"/run")...).CombinedOutput()
		return string(out)
	}
	endpoint := "--endpoint=" + p.socket
	poll.Until(p, "the comparison with the daemon", func() bool { return strings.Contains(run("check", endpoint), "the running daemon has the same") })
	if out := run("keys", "status", endpoint); strings.Contains(out, "warning") {
		t.Errorf("nothing has changed: %s", out)
	}

	write("kms: [{name: local, endpoint: /run/secret-name.sock}]\niscsiOutage: 2h\n")
	for _, args := range [][]string{{"check", endpoint}, {"check"}, {"keys", "status", endpoint}, {"volumes", endpoint}} {
		if out := run(args...); strings.Count(out, "other values for iscsiOutage, kms[local]: restart the daemon") != 1 || strings.Contains(out, "secret-name") {
			t.Errorf("tarn %s: %s", args, out)
		}
	}

	// An older daemon has no socket for this question.
	sockets, err := filepath.Glob(p.dir + "/run/config-*.sock")
	if err != nil || len(sockets) != 1 || os.Remove(sockets[0]) != nil {
		t.Fatalf("%q, %v", sockets, err)
	}
	if out := run("check", endpoint); !strings.Contains(out, "not compared") {
		t.Errorf("with an older daemon: %s", out)
	}
}
