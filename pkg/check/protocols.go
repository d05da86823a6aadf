package check

import (
	"cmp"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// protocolChecks lists what one protocol needs.
type protocolChecks interface {
	// storageProbes and nodeProbes return the checks for each service, in display order.
	storageProbes() []probe
	nodeProbes() []probe
	// port returns the port on which the storage host serves a pool.
	port(p config.Pool) uint16
	// refused returns the finding for a connection that this port refused.
	refused(name string) Finding
}

// protocols returns the checks of the protocols that the host uses on the network, in the order of volume.Protocols.
func (c *Checker) protocols() []protocolChecks {
	all := map[string]protocolChecks{volume.NFS: nfsChecks{c}, volume.ISCSI: iscsiChecks{c}, volume.NVMe: nvmeChecks{c}}
	var enabled []protocolChecks
	for _, name := range volume.Protocols() {
		if c.cfg.Serves(name) && !c.cfg.LocalOnly {
			enabled = append(enabled, all[name])
		}
	}
	return enabled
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
	list := append(c.tools("mount.nfs"), c.modules("nfs client modules", "nfs", "nfsv4"))
	if len(c.cfg.Directory.Followed()) > 0 {
		list = append(list, c.simpleProbe("nftables", c.nftables), probe{"nfs forwarding", c.forwarding})
	}
	return list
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
	return append(append(c.tools("iscsiadm"), c.filesystemProbes()...),
		c.modules("iscsi initiator module", "iscsi_tcp"),
		c.simpleProbe("iscsid", c.iscsid),
		c.simpleProbe("selinux", c.selinux),
		c.simpleProbe("multipath", c.multipath))
}

// filesystemProbes returns the checks that all disk protocols share on a node.
func (c *Checker) filesystemProbes() []probe {
	return append(c.tools("blkid", "mkfs.ext4", "mkfs.xfs", "fsck.ext4", "resize2fs", "xfs_growfs"),
		c.modules("filesystem modules", "ext4", "xfs"),
		c.simpleProbe("journal replay", c.journalReplay))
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
	list := []probe{
		c.modules("nvme host modules", "nvme_tcp", "dm_delay"),
		c.simpleProbe("nvme multipath", c.nvmeMultipath),
		c.simpleProbe("nvme host authentication", c.nvmeAuthentication),
		{nvmeLVMLine, c.nvmeLVM},
	}
	if !c.cfg.Serves(volume.ISCSI) {
		list = append(list, c.filesystemProbes()...)
	}
	return list
}

func (nvmeChecks) port(p config.Pool) uint16 { return p.Ports()[volume.NVMe] }

func (n nvmeChecks) refused(name string) Finding { return n.c.refusedDisks(name, "NVMe") }
