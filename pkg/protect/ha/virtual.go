package ha

import (
	"io/fs"
	"slices"
	"strings"
)

// PauseRisk and PauseAdvice are the warning for virtual machines with shared disks and no fence device.
const (
	PauseRisk   = "a paused virtual machine also pauses its watchdog, and can write to the shared disks when it resumes"
	PauseAdvice = "add the hypervisor's fence device to Pacemaker"
)

// IsVirtual reports whether the host with this root directory is known to be a virtual machine.
func IsVirtual(root fs.FS) bool {
	if cpu, err := fs.ReadFile(root, "proc/cpuinfo"); err == nil && slices.Contains(strings.Fields(string(cpu)), "hypervisor") {
		return true
	}
	devices, err := fs.ReadDir(root, "sys/bus/virtio/devices") // only x86 has that flag
	return err == nil && len(devices) > 0
}
