package check

import (
	"context"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/config"
)

const distributionLine = "distribution"

func (h host) distribution() distro.Distribution { return distro.Detect(os.DirFS(h.root)) }

// knownObstacles adds a finding if this system has a property that is known to get in Tarn's way.
func (c *Checker) knownObstacles(_ context.Context, add func(...Finding)) {
	if c.host.distribution().Family == distro.Talos {
		add(c.talosObstacles()...)
		return
	}
	add(c.appArmorObstacles()...)
}

func (c *Checker) talosObstacles() []Finding {
	switch {
	case c.cfg.Mode != config.Node && !c.cfg.LocalOnly:
		return []Finding{fail(distributionLine, distro.TalosStorageHost,
			"Talos Linux cannot be a storage host for other nodes, because it has no iSCSI target, and Tarn does not support its extension nfs-server")}
	case !c.host.isTalosSandbox():
		return nil
	case c.cfg.LocalOnly:
		return []Finding{fail(distributionLine, "set `workloadIsolation: false` in the machine's SecurityProfileConfig, and reboot",
			"Talos isolates its workloads, so Tarn cannot find every process that uses a local volume")}
	}
	return []Finding{ok(distributionLine, "Talos isolates its workloads, so Tarn cannot detect a system service that has a volume's disk open")}
}

// isTalosSandbox reports whether Talos runs its pods with workload isolation. A pod with hostPID then
// shares the PID namespace of sandboxd, and not that of the machine (internal/app/machined/pkg/sandboxd).
func (h host) isTalosSandbox() bool {
	name, err := h.read("proc/1/comm")
	return err == nil && name == "sandboxd"
}

// isLXC reports whether the host is a container of LXC, which sets this variable for its first process.
func (h host) isLXC() bool {
	variables, err := h.read("proc/1/environ")
	return err == nil && slices.Contains(strings.Split(variables, "\x00"), "container=lxc")
}

// appArmorObstacles warns if containerd's default profile has denied a Unix socket since the boot, as it does with
// some kernels from Linux 6.17 on (containerd/containerd#12726). Tarn's sidecars run under that profile.
// No version identifies the fault, because it also depends on AppArmor's parser.
func (c *Checker) appArmorObstacles() []Finding {
	if enabled, err := c.host.read("sys/module/apparmor/parameters/enabled"); err != nil || enabled != "Y" {
		return nil
	}
	log, err := c.kernelLog()
	if err != nil {
		return []Finding{ok(distributionLine, "AppArmor's denials are not checked, because the kernel's log cannot be read: %v", err)}
	}
	for line := range strings.Lines(log) {
		isDenial := strings.Contains(line, `apparmor="DENIED"`) && strings.Contains(line, `profile="cri-containerd.apparmor.d`)
		if isDenial && strings.Contains(line, `family="unix"`) {
			return []Finding{warn(distributionLine, "upgrade to containerd 2.2.2 or later, or to a k3s that has it, and reboot",
				"containerd's AppArmor profile has denied a Unix socket, and Tarn's sidecars need such sockets")}
		}
	}
	return nil
}

// readKernelLog returns the kernel's ring buffer, and leaves it unchanged (syslog(2)).
func readKernelLog() (string, error) {
	size, err := unix.Klogctl(unix.SYSLOG_ACTION_SIZE_BUFFER, nil)
	if err != nil {
		return "", err
	}
	text := make([]byte, size)
	n, err := unix.Klogctl(unix.SYSLOG_ACTION_READ_ALL, text)
	if err != nil {
		return "", err
	}
	return string(text[:n]), nil
}
