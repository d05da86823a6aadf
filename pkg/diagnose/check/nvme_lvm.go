package check

import "context"

const nvmeLVMLine = "lvm and nvme"

// nvmeLVMPattern matches udev's link to a disk, which contains the subsystem's model. Local NVMe disks do not match.
const nvmeLVMPattern = `"r|^/dev/disk/by-id/nvme-Tarn_|"`

// nvmeLVM checks that a node's LVM ignores the kernel's NVMe disks of Tarn. Otherwise LVM finds a physical
// volume both there and on the mapped device above it.
func (c *Checker) nvmeLVM(ctx context.Context, add func(...Finding)) {
	add(c.judgeLVM(ctx, nvmeLVMLine, func(conf lvmConfig, devices *string) Finding {
		if devices != nil {
			return ok(nvmeLVMLine, "uses a devices file")
		}
		if key := conf.filterAgainst([]string{"/dev/nvme9n1", "/dev/disk/by-id/nvme-Tarn_0123456789abcdef0123"}); key != "" {
			return ok(nvmeLVMLine, "%s excludes the disks below Tarn's devices", key)
		}
		return warn(nvmeLVMLine, "add "+nvmeLVMPattern+` to global_filter in the section devices of /etc/lvm/lvm.conf, and remove any "a|.*|"`,
			"finds each raw block volume twice, so it refuses to activate a volume group in one")
	}))
}
