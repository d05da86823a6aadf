package check

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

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
	want(t, named(t, collect(t, c.knownObstacles), "distribution"), Fail, "cannot be a storage host", "another distribution")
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
	nixOS := files{
		"etc/os-release":            "BUILD_ID=\"25.05\"\nID=nixos\n",
		"proc/sys/kernel/osrelease": "6.12.1",
		"run/booted-system/kernel-modules/lib/modules/6.12.1/modules.dep": "kernel/drivers/scsi/iscsi_tcp.ko.xz:",
	}
	list := checkNode(t, nixOS)
	want(t, newTestChecker(t, nixOS, nil).module(iscsiModuleLine, "iscsi_tcp"), OK)
	want(t, named(t, list, "tool iscsiadm"), Fail, "services.openiscsi.enable", "services.openiscsi.name")
	want(t, named(t, list, "tool mkfs.xfs"), Fail, "pkgs.xfsprogs")
}

func TestTalosWorkloadIsolationIsRefusedOnlyWithLocalVolumes(t *testing.T) {
	obstacles := func(firstProcess string, isLocalOnly bool) []Finding {
		c := newTestChecker(t, files{"etc/os-release": "ID=talos\n", "proc/1/comm": firstProcess + "\n"}, nil)
		c.cfg.Mode, c.cfg.LocalOnly = config.Node, isLocalOnly
		return collect(t, c.knownObstacles)
	}
	want(t, named(t, obstacles("sandboxd", true), distributionLine), Fail, "workloadIsolation: false", "SecurityProfileConfig")
	want(t, named(t, obstacles("sandboxd", false), distributionLine), OK, "system service")
	if list := obstacles("init", true); len(list) > 0 {
		t.Errorf("without isolation: got %+v", list)
	}
}

func TestAppArmorWarnsOnlyOfDeniedUnixSocketsInPods(t *testing.T) {
	const denial = `audit: apparmor="DENIED" operation="create" class="net" profile="cri-containerd.apparmor.d" pid=7 family="unix" sock_type="stream"` + "\n"
	obstacles := func(log string, err error) []Finding {
		c := newTestChecker(t, files{"sys/module/apparmor/parameters/enabled": "Y\n"}, nil)
		c.kernelLog = func() (string, error) { return log, err }
		return collect(t, c.knownObstacles)
	}
	want(t, named(t, obstacles("booted\n"+denial+denial, nil), distributionLine), Warn, "containerd 2.2.2", "sidecars")
	want(t, named(t, obstacles("", unix.EPERM), distributionLine), OK, "not checked")
	others := strings.Replace(denial, "unix", "inet", 1) + strings.Replace(denial, "cri-containerd", "other", 1) + strings.Replace(denial, "DENIED", "AUDIT", 1)
	if list := obstacles(others, nil); len(list) > 0 {
		t.Errorf("got %+v", list)
	}
}
