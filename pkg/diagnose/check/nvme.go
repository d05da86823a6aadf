package check

import "strings"

func (c *Checker) nvmeMultipath() Finding {
	const what = "nvme multipath"
	switch setting, err := c.host.read("sys/module/nvme_core/parameters/multipath"); {
	case !c.host.exists("sys/module/nvme_core"):
		return ok(what, "not tested until Tarn loads the module nvme_core")
	case err != nil:
		return fail(what, "use a kernel with CONFIG_NVME_MULTIPATH, or use iSCSI", "%v", err)
	case setting != "Y":
		return fail(what, "boot with nvme_core.multipath=Y, or use iSCSI", "is disabled, so this node refuses NVMe volumes")
	}
	return ok(what, "is enabled")
}

// nvmeAuthentication only warns, because the storage host's settings determine whether keys are needed.
func (c *Checker) nvmeAuthentication() Finding {
	const what = "nvme host authentication"
	if !c.cfg.AuthenticatesNVMe() {
		return ok(what, "not needed, because of `nvmeAuthentication: none`")
	}
	options, err := c.host.kernelOptions()
	if err != nil {
		return ok(what, "not tested until the first stage: %v", err)
	}
	option := "CONFIG_NVME_HOST_AUTH"
	if !strings.Contains(options, option) {
		option = "CONFIG_NVME_AUTH" // before Linux 6.7
	}
	if !strings.Contains(options, option+"=y") {
		return warn(what, "use a newer kernel or iSCSI, or set `nvmeAuthentication: none` on hosts and nodes of a trusted network",
			"the kernel lacks %s, so this node refuses NVMe volumes that require keys", option)
	}
	return ok(what, "the kernel supports DH-HMAC-CHAP")
}
