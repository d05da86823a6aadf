package check

import (
	"context"
	"errors"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// versions maps a tool to the arguments that print its version. One tool per package is
// enough. resize2fs needs no arguments. zfs is not listed, because its version is checked
// separately.
var versions = map[string][]string{
	"modprobe": {"-V"}, "mount": {"-V"}, "mount.nfs": {"-V"}, "iscsiadm": {"--version"}, "mkfs.xfs": {"-V"}, "resize2fs": {},
}

// optional maps each tool that a node can do without to the consequence of its absence.
var optional = map[string]string{
	"mount":     "Tarn mounts with system calls",
	"umount":    "Tarn unmounts with system calls",
	"mount.nfs": "only NFS 3, TLS and Kerberos need it",
}

// tools returns a probe for each tool.
func (c *Checker) tools(names ...string) []probe {
	var list []probe
	for _, name := range names {
		list = append(list, probe{"tool " + name, func(ctx context.Context, add func(...Finding)) { add(c.tool(ctx, name)) }})
	}
	return list
}

func (c *Checker) tool(ctx context.Context, name string) Finding {
	what := "tool " + name
	path, err := c.lookPath(name)
	if consequence := optional[name]; err != nil && consequence != "" {
		return ok(what, "not installed; %s", consequence)
	}
	if err != nil {
		return fail(what, c.host.distribution().Install(name), "missing")
	}
	args, hasVersion := versions[name]
	if !hasVersion {
		return ok(what, "%s", path)
	}
	out, err := c.runTool(ctx, name, args...)
	if err != nil && run.ExitCode(err) < 0 {
		return fail(what, "reinstall its package", "%s does not run: %v", path, err)
	}
	for line := range strings.Lines(out + "\n" + run.Stderr(err)) {
		if strings.ContainsAny(line, "0123456789") {
			return ok(what, "%s, %s", path, strings.TrimSpace(line))
		}
	}
	return ok(what, "%s", path)
}

// runTool runs a tool with commandTimeout and returns its output.
func (c *Checker) runTool(ctx context.Context, tool string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	out, err := c.run.Run(ctx, run.Cmd{Tool: tool, Args: args})
	return string(out), err
}

// isTimeout reports whether err comes from an expired or canceled context.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}
