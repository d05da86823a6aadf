package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/poll"
)

// The report of a node whose mount(8) hangs shows that child, but not the secrets of its call.
func TestReportShowsWhatTheDaemonIsDoing(t *testing.T) {
	t.Parallel()
	p := start(t)
	p.stage()
	defer p.release()
	poll.Until(p, "the configuration socket", func() bool {
		sockets, err := filepath.Glob(p.dir + "/run/config-*.sock")
		return err == nil && len(sockets) > 0
	})
	cmd := command(t, "report", "-", "--mode=node", "--protocols=nfs", "--endpoint="+p.socket, "--state-dir="+p.dir+"/state", "--run-dir="+p.dir+"/run")
	var summary bytes.Buffer
	cmd.Stderr = &summary
	archive, err := cmd.Output()
	if err != nil || !strings.Contains(summary.String(), "Wrote the report to standard output") {
		t.Fatalf("%v: %s", err, &summary)
	}
	files, err := realdaemon.UnpackReport(bytes.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"tarn.txt": "tarn " + versionText(), "versions.txt": "Linux version", "checks.json": `"status"`, "staged.json": "tank/pvc-1", "index.json": "mounts.txt",
		"daemon/tarn.log": "msg=serving", "daemon/children.json": "192.0.2.10:/tank/csi/pvc-1", "daemon/goroutines.txt": "pkg/node",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %q:\n%s", name, want, files[name])
		}
	}
	for name, content := range files {
		if strings.Contains(content, "sentinel") {
			t.Errorf("%s holds a secret:\n%s", name, content)
		}
	}
	// The settings can start a daemon that reproduces the bug.
	settings, file := config.Default(), filepath.Join(t.TempDir(), "tarn.yaml")
	if err := os.WriteFile(file, []byte(files["daemon/config.yaml"]), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := settings.Read(file); err != nil || settings.NodeName != "worker-1" {
		t.Errorf("%v:\n%s", err, files["daemon/config.yaml"])
	}
}

func TestReportWithoutADaemon(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	report := func(args ...string) ([]byte, error) {
		cmd := command(t, append([]string{"report", "--mode=node", "--protocols=nfs", "--state-dir=" + dir, "--run-dir=" + dir}, args...)...)
		cmd.Dir = dir
		return cmd.CombinedOutput()
	}
	var summary reportSummary
	out, err := report("-o", "json")
	if err != nil || json.Unmarshal(out, &summary) != nil || !bytes.Contains(out, []byte("the daemon is not running")) {
		t.Fatalf("%v: %s", err, out)
	}
	written, err := os.Stat(filepath.Join(dir, summary.Archive))
	if err != nil || written.Mode().Perm() != 0o600 || written.Size() == 0 {
		t.Fatalf("%v, %v", written, err)
	}
	for want, args := range map[string][]string{"already exists": {summary.Archive}, "FILE is required in a container": {"--host-root=" + dir}} {
		if out, err := report(args...); err == nil || !bytes.Contains(out, []byte(want)) {
			t.Errorf("%q: %v: %s", args, err, out)
		}
	}
	if now, err := os.Stat(filepath.Join(dir, summary.Archive)); err != nil || !now.ModTime().Equal(written.ModTime()) {
		t.Errorf("the first report was replaced: %v", err)
	}
}
