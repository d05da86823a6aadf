package check

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nvmet"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// nvmetAuthentication reads the kernel's build configuration, because testing the target would change it.
func (c *Checker) nvmetAuthentication() Finding {
	const what = "nvme target authentication"
	if !c.cfg.AuthenticatesNVMe() {
		return warn(what, "admit only nodes to the NVMe port, or remove nvmeAuthentication", "is off, so any machine that has the names of a publication can use its volume")
	}
	if !slices.ContainsFunc(c.cfg.Pools, func(p config.Pool) bool { return p.CHAP != volume.CHAPNone }) {
		return ok(what, "not needed, because every pool has `chap: none`")
	}
	options, err := c.host.kernelOptions()
	switch {
	case err != nil:
		return ok(what, "not tested until the first publication: %v", err)
	case !strings.Contains(options, "CONFIG_NVME_TARGET_AUTH=y"):
		return fail(what, "use a newer kernel or iSCSI, or set `nvmeAuthentication: none` on a trusted network", "the kernel lacks CONFIG_NVME_TARGET_AUTH")
	}
	return ok(what, "the kernel supports DH-HMAC-CHAP")
}

// nvmetPorts checks that no other subsystem uses the port of a pool.
func (c *Checker) nvmetPorts() Finding {
	const what = "nvme port"
	naming, err := c.cfg.NVMeNaming()
	if err != nil {
		return fail(what, "correct the configuration", "%v", err)
	}
	reader := c.nvmetReader(naming)
	for _, p := range c.cfg.Pools {
		for _, text := range p.Addresses {
			address, err := volume.ParseAddress(text)
			var others []string
			portal := netip.AddrPortFrom(address, p.Ports()[volume.NVMe])
			if err == nil {
				others, err = reader.ForeignAt(context.Background(), portal)
			}
			if err != nil {
				return fail(what, "see "+configfsPath+"/nvmet/ports", "%v", err)
			}
			if len(others) > 0 {
				return fail(what, "set another nvmePort for pool "+p.Name, "%s already serves %s", portal, volume.ShortList(others))
			}
		}
	}
	return ok(what, "no other subsystem uses it")
}

func (c *Checker) nvmetReader(naming volume.NQNScheme) *nvmet.Exporter {
	kernel := nvmet.HostKernel(naming)
	kernel.FS = configfs.NewHost(c.host.path(configfsPath))
	return nvmet.New(nvmet.Config{Kernel: kernel, Naming: naming, Log: quiet.Logger()})
}
