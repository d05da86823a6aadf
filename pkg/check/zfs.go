package check

import (
	"context"
	"strconv"
	"strings"
)

const zfsLine = "zfs version"

// zfs checks that the ZFS module and tools have the same, supported version.
func (c *Checker) zfs(ctx context.Context, add func(...Finding)) {
	module, err := c.host.read("sys/module/zfs/version")
	if err != nil {
		advice := "modprobe zfs"
		if !c.hasModule("zfs") {
			advice = "install zfs-dkms and the headers of this kernel, then modprobe zfs"
		}
		add(fail(zfsLine, advice, "the module is not loaded"))
		return
	}
	out, err := c.runTool(ctx, "zfs", "version")
	add(zfsVersions(module, out, err))
}

// zfsVersions compares the module's version with the output of `zfs version`.
func zfsVersions(module, out string, err error) Finding {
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
	switch {
	case isOlder(module, 2, 1) || isOlder(tools, 2, 1):
		return fail(zfsLine, "install OpenZFS 2.1 or later", "the module is %s and the tools are %q", module, tools)
	case upstream(module) != upstream(tools):
		return warn(zfsLine, "reboot to load the installed module, or install the tools that match the loaded module",
			"the module is %s and the tools are %s", module, tools)
	}
	return ok(zfsLine, "module %s, tools %s", module, tools)
}

// upstream strips the package revision from a version: 2.1.11-1 becomes 2.1.11.
func upstream(version string) string {
	v, _, _ := strings.Cut(version, "-")
	return v
}

// isOlder reports whether version is below major.minor or cannot be parsed.
func isOlder(version string, major, minor int) bool {
	first, rest, _ := strings.Cut(version, ".")
	second, _, _ := strings.Cut(rest, ".")
	a, errA := strconv.Atoi(first)
	b, errB := strconv.Atoi(upstream(second))
	return errA != nil || errB != nil || a < major || a == major && b < minor
}
