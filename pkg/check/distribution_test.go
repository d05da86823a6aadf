package check

import (
	"context"
	"net"
	"slices"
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

func TestTalosNodeNeedsExtensionsOnlyForISCSI(t *testing.T) {
	list := checkNode(t, files{"usr/lib/os-release": "NAME=\"Talos\"\nID=talos\n"})
	want(t, named(t, list, "tool iscsiadm"), Fail, "siderolabs/iscsi-tools")
	want(t, named(t, list, "iscsid"), Fail, "siderolabs/iscsi-tools")
	want(t, named(t, list, "tool blkid"), Fail, "siderolabs/util-linux-tools")
	if slices.ContainsFunc(list, func(f Finding) bool { return f.Name == "distribution" }) {
		t.Errorf("Talos is refused as a node: %+v", list)
	}
}

func TestTalosNodeCannotUseNVMe(t *testing.T) {
	c := newTestChecker(t, files{"etc/os-release": "ID=talos\n", "sys/module/nvme_tcp/": ""}, nil)
	f := named(t, collect(t, nvmeChecks{c}.nodeProbes()[0].do), "nvme host modules")
	want(t, f, Fail, "dm_delay", "Talos cannot attach NVMe", "use iSCSI")
}

func TestTalosCannotBeAStorageHost(t *testing.T) {
	c := newTestChecker(t, files{"etc/os-release": "ID=talos\n"}, nil)
	want(t, named(t, collect(t, c.supportedDistribution), "distribution"), Fail, "cannot be a storage host", "another distribution")
}

// tarn init stops at any failed check.
func TestNFSNodeNeedsNoTool(t *testing.T) {
	c := newTestChecker(t, files{"sys/module/nfs/": "", "sys/module/nfsv4/": ""}, nil)
	c.cfg.Mode, c.cfg.Protocols = config.Node, []string{"nfs"}
	var list []Finding
	for _, p := range c.nodeProbes() {
		list = append(list, collect(t, p.do)...)
	}
	if Worst(list) != OK {
		t.Errorf("got %+v", list)
	}
	want(t, named(t, list, "tool mount.nfs"), OK, "not installed", "NFS 3, TLS and Kerberos")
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
