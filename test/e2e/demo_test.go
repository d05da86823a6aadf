//go:build guest

package e2e

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestDemoRunsNextToADaemon(t *testing.T) {
	// The host is also a node, and mounts a volume at another address than the demo does.
	const address = "192.0.2.77"
	realhost.Sh(t, "ip", "address", "add", address+"/32", "dev", "lo")
	defer realhost.Sh(t, "ip", "address", "delete", address+"/32", "dev", "lo")
	l := create(t, kinds[0], "beside-demo")
	l.node = "node-1@" + address
	l.publish()
	defer l.remove()
	defer l.unpublish()
	dir := t.TempDir()
	poll.Within(poll.DefaultLimit).Every(50*time.Millisecond).Until(t, "the mount", func() bool {
		return realhost.Run("mount", "-t", "nfs", "-o", "vers=4.2", address+":"+l.info["share"], dir) == nil
	})
	defer realhost.Sh(t, "umount", dir)

	// The demo limits the time of each of its steps.
	raw, err := exec.CommandContext(t.Context(), "../../bin/tarn", "demo").CombinedOutput()
	if out := string(raw); err != nil || strings.Count(out, "the same") != 4 || strings.Count(out, "without the network") != 1 || !strings.Contains(out, "nothing is left") {
		t.Errorf("the demo did not read back three network volumes and a local volume, and clean up: %v\n%s", err, out)
	}
}
