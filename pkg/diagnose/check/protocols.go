package check

import (
	"cmp"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The lines for the modules of a node.
const (
	nfsModulesLine  = "nfs client modules"
	iscsiModuleLine = "iscsi initiator module"
	nvmeModulesLine = "nvme host modules"
)

var (
	nfsModules  = []string{"nfs", "nfsv4"}
	nvmeModules = []string{"nvme_tcp", "dm_delay"}
)

// protocolChecks lists what one protocol needs.
type protocolChecks interface {
	// storageProbes and nodeProbes return the checks for each service, in display order.
	storageProbes() []probe
	nodeProbes() []probe
	// nodeLack returns the first part that the node lacks for the protocol, or nil.
	nodeLack() *lack
	// port returns the port on which the storage host serves a pool.
	port(p config.Pool) uint16
	// refused returns the finding for a connection that this port refused.
	refused(name string) Finding
}

// protocols returns the checks of the protocols that the host uses on the network, in the order of volume.Protocols.
func (c *Checker) protocols() []protocolChecks {
	var enabled []protocolChecks
	for _, name := range volume.Protocols() {
		if c.cfg.Serves(name) && !c.cfg.LocalOnly {
			enabled = append(enabled, c.protocol(name))
		}
	}
	return enabled
}

func (c *Checker) protocol(name string) protocolChecks {
	return map[string]protocolChecks{volume.NFS: nfsChecks{c}, volume.ISCSI: iscsiChecks{c}, volume.NVMe: nvmeChecks{c}}[name]
}

func (c *Checker) modules(name string, modules ...string) probe {
	return c.simpleProbe(name, func() Finding { return c.module(name, modules...) })
}

type nfsChecks struct{ c *Checker }

func (n nfsChecks) storageProbes() []probe {
	c := n.c
	cloning := probe{cloningLine, c.blockCloning}
	if c.nfsStandsBy() {
		standby := func() Finding { return ok("nfs server", "stopped, because it runs only on the active host") }
		return append(c.tools("exportfs"), c.modules("nfs server module", "nfsd"), c.simpleProbe("nfs server", standby), cloning)
	}
	return append(c.tools("exportfs"),
		c.modules("nfs server module", "nfsd"),
		c.simpleProbe("nfs server", c.nfsServer),
		c.simpleProbe("mountd", c.mountd),
		c.simpleProbe("exports directory", c.exportsDir),
		probe{"nfs settings", c.nfsSettings},
		c.simpleProbe("boot order", c.bootOrder),
		cloning)
}

func (n nfsChecks) nodeProbes() []probe {
	c := n.c
	list := append(c.tools("mount.nfs"), c.modules(nfsModulesLine, nfsModules...))
	if len(c.cfg.Directory.Followed()) > 0 {
		list = append(list, c.simpleProbe("nftables", c.nftables), probe{"nfs forwarding", c.forwarding})
	}
	return list
}

func (n nfsChecks) nodeLack() *lack {
	return n.c.moduleLack(nfsModulesLine, "mount NFS volumes", isAttachedBy(volume.NFS), nfsModules...)
}

func (nfsChecks) port(config.Pool) uint16 { return volume.DefaultNFSPort }

func (n nfsChecks) refused(name string) Finding {
	if n.c.nfsStandsBy() {
		return ok(name, "connection refused, which is normal on the standby host")
	}
	return fail(name, "start nfs-server on the storage host", "connection refused")
}

type iscsiChecks struct{ c *Checker }

func (i iscsiChecks) storageProbes() []probe {
	c := i.c
	return []probe{
		c.modules("iscsi target modules", "target_core_mod", "target_core_iblock", "iscsi_target_mod"),
		c.simpleProbe("configfs", c.configfs),
		c.simpleProbe("iscsi port", c.iscsiPorts),
		{"lvm", c.lvm},
	}
}

func (i iscsiChecks) nodeProbes() []probe {
	c := i.c
	return append(c.tools("iscsiadm"),
		c.modules(iscsiModuleLine, "iscsi_tcp"),
		c.simpleProbe("iscsid", c.iscsid),
		c.simpleProbe("selinux", c.selinux),
		c.simpleProbe("multipath", c.multipath))
}

func (i iscsiChecks) nodeLack() *lack {
	const consequence = "mount iSCSI volumes"
	c, affects := i.c, isAttachedBy(volume.ISCSI)
	// iscsid needs a netlink socket that exists only in the first network namespace (iscsi_transport_init).
	if c.host.isLXC() {
		return &lack{"iscsid", "cannot reach the kernel from an LXC container", consequence, "run this node in a virtual machine", affects}
	}
	return cmp.Or(c.toolLack("iscsiadm", consequence, affects), c.moduleLack(iscsiModuleLine, consequence, affects, "iscsi_tcp"))
}

func (iscsiChecks) port(p config.Pool) uint16 { return cmp.Or(p.ISCSIPort, volume.DefaultISCSIPort) }

func (i iscsiChecks) refused(name string) Finding { return i.c.refusedDisks(name, "iSCSI") }

// refusedDisks returns the finding for a target, which listens only while it has a volume.
func (c *Checker) refusedDisks(name, protocol string) Finding {
	if c.cfg.Mode == config.Node {
		return warn(name, "run tarn check on the storage host, if volumes are published over "+protocol, "connection refused")
	}
	return ok(name, "connection refused, which is normal while no volume is published over %s", protocol)
}

type nvmeChecks struct{ c *Checker }

func (n nvmeChecks) storageProbes() []probe {
	c := n.c
	list := []probe{
		c.modules("nvme target modules", "nvmet", "nvmet_tcp", "dm_mod", "dm_flakey", "nf_tables", "nft_reject_inet"),
		c.simpleProbe("nvme target authentication", c.nvmetAuthentication),
		c.simpleProbe("nvme port", c.nvmetPorts),
	}
	if !c.cfg.Serves(volume.ISCSI) {
		list = append(list, c.simpleProbe("configfs", c.configfs), probe{"lvm", c.lvm})
	}
	return list
}

func (n nvmeChecks) nodeProbes() []probe {
	c := n.c
	return []probe{
		c.modules(nvmeModulesLine, nvmeModules...),
		c.simpleProbe("nvme multipath", c.nvmeMultipath),
		c.simpleProbe("nvme host authentication", c.nvmeAuthentication),
		{nvmeLVMLine, c.nvmeLVM},
	}
}

func (n nvmeChecks) nodeLack() *lack {
	return n.c.moduleLack(nvmeModulesLine, "mount NVMe volumes", isAttachedBy(volume.NVMe), nvmeModules...)
}

func (nvmeChecks) port(p config.Pool) uint16 { return p.Ports()[volume.NVMe] }

func (n nvmeChecks) refused(name string) Finding { return n.c.refusedDisks(name, "NVMe") }
