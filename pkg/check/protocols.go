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

// protocols returns the checks of the enabled protocols, in the order of volume.Protocols.
func (c *Checker) protocols() []protocolChecks {
	all := map[string]protocolChecks{volume.NFS: nfsChecks{c}, volume.ISCSI: iscsiChecks{c}}
	var enabled []protocolChecks
	for _, name := range volume.Protocols() {
		if c.cfg.Serves(name) {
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
	if c.nfsStandsBy() {
		standby := func() Finding { return ok("nfs server", "stopped, because it runs only on the active host") }
		return append(c.tools("exportfs"), c.modules("nfs server module", "nfsd"), c.simpleProbe("nfs server", standby))
	}
	return append(c.tools("exportfs"),
		c.modules("nfs server module", "nfsd"),
		c.simpleProbe("nfs server", c.nfsServer),
		c.simpleProbe("mountd", c.mountd),
		c.simpleProbe("exports directory", c.exportsDir),
		probe{"nfs settings", c.nfsSettings},
		c.simpleProbe("boot order", c.bootOrder))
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
	return append(c.tools("iscsiadm", "blkid", "mkfs.ext4", "mkfs.xfs", "fsck.ext4", "resize2fs", "xfs_growfs"),
		c.modules("iscsi initiator module", "iscsi_tcp"),
		c.modules("filesystem modules", "ext4", "xfs"),
		c.simpleProbe("iscsid", c.iscsid),
		c.simpleProbe("selinux", c.selinux),
		c.simpleProbe("multipath", c.multipath),
		c.simpleProbe("journal replay", c.journalReplay))
}

func (iscsiChecks) port(p config.Pool) uint16 { return cmp.Or(p.ISCSIPort, volume.DefaultISCSIPort) }

func (i iscsiChecks) refused(name string) Finding {
	if i.c.cfg.Mode == config.Node {
		return warn(name, "run tarn check on the storage host, if volumes are published over iSCSI", "connection refused")
	}
	return ok(name, "connection refused, which is normal while no volume is published over iSCSI")
}
