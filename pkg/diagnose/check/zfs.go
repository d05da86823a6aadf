package check

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/distro"
)

const zfsLine = "zfs version"

// zfs checks that the ZFS module and tools have the same, supported version.
func (c *Checker) zfs(ctx context.Context, add func(...Finding)) {
	system := c.host.distribution()
	module, err := c.host.read("sys/module/zfs/version")
	if err != nil {
		advice := "modprobe zfs"
		if hasShell := system.Family != distro.Talos; !hasShell || !c.hasModule("zfs") {
			advice = system.Module("zfs")
		}
		add(fail(zfsLine, advice, "the module is not loaded"))
		return
	}
	out, err := c.runTool(ctx, "zfs", "version")
	add(zfsVersions(system, module, out, err))
}

// zfsVersions compares the module's version with the output of `zfs version`.
func zfsVersions(system distro.Distribution, module, out string, err error) Finding {
	if err != nil {
		return fail(zfsLine, "see `zfs version`", "the module is %s, but the version of the tools cannot be read: %v", module, err)
	}
	tools := ""
	for line := range strings.Lines(out) {
		version, isTools := strings.CutPrefix(strings.TrimSpace(line), "zfs-")
		if isTools && !strings.HasPrefix(version, "kmod-") {
			tools = version
		}
	}
	switch order := slices.Compare(release(module), release(tools)); {
	case isOlder(module, 2, 1) || isOlder(tools, 2, 1):
		return fail(zfsLine, "install OpenZFS 2.1 or later", "the module is %s and the tools are %q", module, tools)
	case order < 0:
		return warn(zfsLine, "reboot to load the installed module, or install the tools that match the loaded module",
			"the module is %s and the tools are %s", module, tools)
	case order > 0 && system.Family == distro.Ubuntu:
		return ok(zfsLine, "module %s, tools %s; Ubuntu's HWE kernels bring a newer module than its tools", module, tools)
	case order > 0:
		return warn(zfsLine, "install the tools that match the loaded module", "the module is %s and the tools are %s", module, tools)
	}
	return ok(zfsLine, "module %s, tools %s", module, tools)
}

// upstream strips the package revision from a version: 2.1.11-1 becomes 2.1.11.
func upstream(version string) string {
	v, _, _ := strings.Cut(version, "-")
	return v
}

// release returns the three numbers of a version such as 2.1.11-1, or nil if it has another form.
func release(version string) []int {
	v := make([]int, 3)
	if _, err := fmt.Sscanf(version, "%d.%d.%d", &v[0], &v[1], &v[2]); err != nil {
		return nil
	}
	return v
}

// isOlder reports whether version is below the release with these numbers, or cannot be parsed.
func isOlder(version string, numbers ...int) bool {
	return slices.Compare(release(version), numbers) < 0
}
