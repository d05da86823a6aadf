package check

import (
	"cmp"
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/config"
)

// IDs of os-release(5).
const (
	nixOS = "nixos"
	talos = "talos"
)

const talosStorageAdvice = "run the controller on a storage host with another distribution, or set localOnly on a single machine"

// talosAdvice maps Debian packages to the way to get their tools on Talos. Its base image has the
// other tools of a node.
var talosAdvice = map[string]string{
	"open-iscsi":        "add the system extension siderolabs/iscsi-tools, or set protocols to nfs",
	"util-linux":        "add the system extension siderolabs/util-linux-tools, or set protocols to nfs",
	"zfsutils-linux":    "add the system extension siderolabs/zfs",
	"nfs-kernel-server": talosStorageAdvice,
}

// distribution returns the ID field of the host's os-release(5) file, or "" if the field is
// missing.
func (h host) distribution() string {
	for _, name := range []string{"etc/os-release", "usr/lib/os-release"} {
		if text, err := h.read(name); err == nil {
			return releaseID(text)
		}
	}
	return ""
}

func releaseID(osRelease string) string {
	for line := range strings.Lines(osRelease) {
		if id, found := strings.CutPrefix(strings.TrimSpace(line), "ID="); found {
			return strings.Trim(id, `"'`)
		}
	}
	return ""
}

// supportedDistribution adds a finding if Tarn cannot work on this distribution.
func (c *Checker) supportedDistribution(_ context.Context, add func(...Finding)) {
	if c.host.distribution() == talos && c.cfg.Mode != config.Node && !c.cfg.LocalOnly {
		add(fail("distribution", talosStorageAdvice, "Talos Linux cannot be a storage host for other nodes, because it has no iSCSI target, and Tarn does not support its extension nfs-server"))
	}
}

// moduleAdvice returns instructions for getting a kernel module. Talos has no packages, and builds its kernel without dm-delay.
func (c *Checker) moduleAdvice(name string) string {
	switch {
	case c.host.distribution() != talos:
		return "install the kernel's full module package, and try `modprobe " + name + "`"
	case name == "dm_delay":
		return "remove nvme from protocols and use iSCSI, because Talos cannot attach NVMe volumes"
	}
	return "use a Talos image that has this module, or remove the protocol from protocols"
}

// nixSettings maps Debian packages to their equivalents in configuration.nix.
var nixSettings = map[string]string{
	"zfsutils-linux":    `add "zfs" to boot.supportedFilesystems`,
	"nfs-common":        `add "nfs" to boot.supportedFilesystems`,
	"nfs-kernel-server": "set services.nfs.server.enable",
	"open-iscsi":        "set services.openiscsi.enable",
	"mount":             "add pkgs.util-linux to environment.systemPackages",
	"dmsetup":           "add pkgs.lvm2 to environment.systemPackages",
}

// installAdvice returns instructions for installing a tool on this host. NixOS and Talos get
// their own instructions. Other hosts get the given apt command followed by the package
// name.
func (c *Checker) installAdvice(tool, apt string) string {
	name := packages[tool]
	switch c.host.distribution() {
	case talos:
		return cmp.Or(talosAdvice[name], "upgrade Talos")
	case nixOS:
		if setting, found := nixSettings[name]; found {
			return setting
		}
		return "add pkgs." + name + " to environment.systemPackages"
	}
	return apt + " " + name
}
