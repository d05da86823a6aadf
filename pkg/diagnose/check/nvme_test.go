package check

import "testing"

func TestNVMeMultipath(t *testing.T) {
	const setting = "sys/module/nvme_core/parameters/multipath"
	checkRows(t, []row{
		{"enabled", files{setting: "Y\n"}, nil, OK, []string{"enabled"}},
		{"not loaded", nil, nil, OK, []string{"not tested"}},
		{"disabled", files{setting: "N\n"}, nil, Fail, []string{"nvme_core.multipath=Y", "iSCSI"}},
		{"not built", files{"sys/module/nvme_core/": ""}, nil, Fail, []string{"CONFIG_NVME_MULTIPATH"}},
	}, (*Checker).nvmeMultipath)
}

func TestNVMeHostAuthentication(t *testing.T) {
	built := func(options string) files { return files{"proc/sys/kernel/osrelease": "6", "boot/config-6": options} }
	checkRows(t, []row{
		{"Debian 13", built("CONFIG_NVME_AUTH=m\nCONFIG_NVME_HOST_AUTH=y"), nil, OK, []string{"supports"}},
		{"older name", built("CONFIG_NVME_AUTH=y"), nil, OK, []string{"supports"}},
		{"Debian 12", built("# CONFIG_NVME_AUTH is not set"), nil, Warn, []string{"nvmeAuthentication: none"}},
		{"only the target", built("CONFIG_NVME_AUTH=y\n# CONFIG_NVME_HOST_AUTH is not set"), nil, Warn, []string{"lacks"}},
		{"unknown", nil, nil, OK, []string{"not tested"}},
	}, (*Checker).nvmeAuthentication)
}

func TestNVMeAndLVM(t *testing.T) {
	lvm := tools{"lvm": {}}
	filter := func(patterns string) files {
		return files{"etc/lvm/lvm.conf": "devices { global_filter = [ " + patterns + " ] }"}
	}
	checkRows(t, []row{
		{"not installed", nil, nil, OK, []string{"not installed"}},
		{"as installed", nil, lvm, Warn, []string{nvmeLVMPattern, "twice"}},
		{"only zvols", filter(`"r|^/dev/zd|"`), lvm, Warn, nil},
		{"the advice", filter(`"r|^/dev/zd|", ` + nvmeLVMPattern), lvm, OK, []string{"global_filter"}},
		{"accepted by another name", filter(nvmeLVMPattern + `, "a|.*|"`), lvm, Warn, []string{`remove any "a|.*|"`}},
		{"only the system disk", filter(`"a|^/dev/sda|", "r|.*|"`), lvm, OK, nil},
		{"devices file", files{"etc/lvm/devices/system.devices": "", "etc/lvm/lvm.conf": "devices { use_devicesfile = 1 }"}, lvm, OK, []string{"devices file"}},
	}, func(c *Checker) Finding { return named(t, collect(t, c.nvmeLVM), nvmeLVMLine) })
}
