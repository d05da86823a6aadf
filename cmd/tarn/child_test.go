package main

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel/child"
)

// Each mount starts such children, so they must not pay for client-go.
func TestChildrenExitBeforeKubernetesIsInitialized(t *testing.T) {
	for name, wantsKubernetes := range map[string]bool{child.Tool: false, diskio.Tool: false, "tarn": true} {
		cmd := command(t, "no-such-command")
		cmd.Args[0], cmd.Env = name, append(cmd.Env, "GODEBUG=inittrace=1")
		if trace, err := cmd.CombinedOutput(); err == nil || strings.Contains(string(trace), "init k8s.io/") != wantsKubernetes {
			t.Errorf("%s ends with %v:\n%s", name, err, trace)
		}
	}
}
