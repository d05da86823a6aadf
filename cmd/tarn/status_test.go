package main

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/poll"
)

// The kubectl plugin reads this output from each node's pod.
func TestStatusOnANodeListsItsProblems(t *testing.T) {
	t.Parallel()
	p := start(t)
	poll.Until(p, "the configuration socket", func() bool {
		sockets, err := filepath.Glob(p.dir + "/run/config-*.sock")
		return err == nil && len(sockets) > 0
	})
	status := func(runDir string) ([]byte, error) {
		return command(t, "status", "--json", nodeSettings(t), "--mode=node", "--protocols=nfs", "--endpoint="+p.socket, "--state-dir="+p.dir+"/state", "--run-dir="+runDir).CombinedOutput()
	}
	var got nodeStatus
	if out, err := status(p.dir + "/run"); err != nil || json.Unmarshal(out, &got) != nil || got.Problems == nil {
		t.Errorf("%v: %s", err, out)
	}
	if out, err := status(t.TempDir()); err == nil || !strings.Contains(string(out), "the daemon is not running") {
		t.Errorf("without a daemon: %v: %s", err, out)
	}
}
