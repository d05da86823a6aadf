package nvme

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// Ready implements attach.Attacher. It loads the kernel's modules, because only then are their settings visible.
func (a *Attacher) Ready(ctx context.Context) error {
	for _, module := range []string{"nvme_tcp", "dm_delay"} {
		if a.isLoaded(module) {
			continue
		}
		if _, err := a.host.Runner.Run(ctx, run.Cmd{Tool: "modprobe", Args: []string{module}}); err != nil {
			return fault.New(fault.Unavailable, "NVMe volumes cannot be attached: cannot load the module %s (%w): %s", module, err, distro.OfHost().Module(module))
		}
	}
	multipath, err := attribute(a.host.Sys, "module/nvme_core/parameters/multipath")
	if err != nil && !isGone(err) {
		return err
	}
	if multipath != "Y" {
		return fault.New(fault.Precondition, "NVMe volumes cannot be attached: the kernel's NVMe multipath is disabled: boot with nvme_core.multipath=Y, or use iSCSI")
	}
	return nil
}

func (a *Attacher) isLoaded(module string) bool {
	_, err := os.Stat(filepath.Join(a.host.Sys, "module", module))
	return err == nil
}

// checkAuthentication must precede the first use of a key. A kernel without authentication either
// ignores the key, or logs it as an unknown option (nvmf_parse_options).
func (a *Attacher) checkAuthentication() error {
	options, err := attribute(a.host.Dev, "nvme-fabrics")
	if err != nil {
		return err
	}
	if _, isKnown := parseOptions(options)[hostKey]; isKnown {
		// Linux 6.1 always lists the option. Code that is built into the kernel has no module.
		if slices.ContainsFunc([]string{"nvme_auth", "nvme_common"}, a.isLoaded) {
			return nil
		}
		if symbols, err := attribute(a.host.Proc, "kallsyms"); err != nil || strings.Contains(symbols, " nvme_auth_negotiate") {
			return err
		}
	}
	return fault.New(fault.Precondition, "the target requires a key, but this node's kernel lacks NVMe authentication: upgrade the kernel, use iSCSI, or set nvmeAuthentication: none on the storage host")
}
