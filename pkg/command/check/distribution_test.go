package check

import (
	"context"
	"net"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/config"
)

// checkNode returns all findings of a node that has no tools and no network.
func checkNode(t *testing.T, f files) []Finding {
	t.Helper()
	c := newTestChecker(t, f, nil)
	c.cfg.Mode, c.cfg.Pools = config.Node, nil
	c.dial = func(context.Context, string, string) (net.Conn, error) { return nil, context.DeadlineExceeded }
	return c.Run(t.Context())
}

func TestTalosIsReportedAsUnsupported(t *testing.T) {
	list := checkNode(t, files{"usr/lib/os-release": "NAME=\"Talos\"\nID=talos\n"})
	want(t, named(t, list, "distribution"), Fail, "Talos Linux is not supported")
	for _, tool := range []string{"mount", "stat", "tee", "blockdev"} {
		want(t, named(t, list, "tool "+tool), Fail, "another distribution")
	}
}

func TestNixOSGetsItsOwnPathsAndAdvice(t *testing.T) {
	list := checkNode(t, files{
		"etc/os-release":            "BUILD_ID=\"25.05\"\nID=nixos\n",
		"proc/sys/kernel/osrelease": "6.12.1",
		"run/booted-system/kernel-modules/lib/modules/6.12.1/modules.dep": "kernel/drivers/scsi/iscsi_tcp.ko.xz:",
	})
	want(t, named(t, list, "iscsi initiator module"), OK)
	want(t, named(t, list, "tool iscsiadm"), Fail, "services.openiscsi.enable")
	want(t, named(t, list, "tool mkfs.xfs"), Fail, "pkgs.xfsprogs")
}

func TestReleaseID(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		id, quote := rapid.StringMatching(`[a-z0-9._-]+`).Draw(t, "id"), rapid.SampledFrom([]string{"", `"`, "'"}).Draw(t, "quote")
		if got := releaseID("#ID=a\nVERSION_ID=1\nID_LIKE=b\nID=" + quote + id + quote + "\n"); got != id {
			t.Fatalf("got %q", got)
		}
	})
}

func FuzzReleaseID(f *testing.F) {
	f.Add("NAME=x\nID=\"nixos\"\n")
	f.Fuzz(func(t *testing.T, text string) {
		if id := releaseID(text); strings.Contains(id, "\n") || !strings.Contains(text, id) {
			t.Errorf("got %q", id)
		}
	})
}
