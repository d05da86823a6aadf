package check

import (
	"os"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const configfsPath = "/sys/kernel/config"

// configfs checks that configfs is mounted. The kernel's iSCSI target is configured through
// it.
func (c *Checker) configfs() Finding {
	mounts, err := c.host.mounts()
	if err != nil {
		return fail("configfs", "see /proc/self/mountinfo", "%v", err)
	}
	if !slices.ContainsFunc(mounts, func(m mount.Info) bool { return m.FSType == "configfs" && m.Target == configfsPath }) {
		return fail("configfs", "modprobe configfs && mount -t configfs configfs "+configfsPath, "is not mounted at %s", configfsPath)
	}
	if !c.cfg.Serves(volume.ISCSI) {
		return ok("configfs", "mounted")
	}
	if !c.host.exists(configfsPath + "/target/iscsi") {
		return ok("configfs", "mounted; tarn loads the iSCSI target modules when needed")
	}
	return ok("configfs", "mounted, with the iSCSI target's directory")
}

// iscsidSocket is the abstract socket of iscsid (open-iscsi, usr/mgmt_ipc.h). With socket
// activation, systemd listens on it.
const iscsidSocket = "@ISCSIADM_ABSTRACT_NAMESPACE"

func (c *Checker) iscsid() Finding {
	cause, remedy := iscsi.StartProblem(os.DirFS(c.host.root))
	running := len(c.host.processes("iscsid")) > 0
	system := c.host.distribution()
	// These systems generate the files of open-iscsi, so a command that writes those files is no remedy.
	if system.Family == distro.Talos || system.Family == distro.NixOS {
		remedy = system.StartISCSID()
	}
	switch {
	case cause != "" && !running:
		return fail("iscsid", remedy, "cannot start, because %s", cause)
	case !c.host.hasSocket(iscsidSocket):
		return fail("iscsid", system.StartISCSID(), "does not listen, so this node cannot log in to targets")
	case cause != "":
		return warn("iscsid", remedy, "runs, but may not start again, because %s", cause)
	case !running:
		return ok("iscsid", "listens; it is started by its socket, or runs in another PID namespace")
	}
	return ok("iscsid", "runs")
}
