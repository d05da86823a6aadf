package check

import (
	"cmp"
	"slices"

	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const filesystemModulesLine = "filesystem modules"

// filesystem lists what a node needs for disks with one type of filesystem.
type filesystem struct {
	title, module string
	// mkfs, fsck and grow are tools. fsck is empty if the kernel checks the filesystem itself.
	mkfs, fsck, grow string
	isUsedBy         func(*stagerecord.Stage) bool
}

var filesystems = []filesystem{
	{"ext4", "ext4", "mkfs.ext4", "fsck.ext4", "resize2fs", func(r *stagerecord.Stage) bool { return isMountedDisk(r) && r.FSType != "xfs" }},
	{"XFS", "xfs", "mkfs.xfs", "", "xfs_growfs", func(r *stagerecord.Stage) bool { return isMountedDisk(r) && r.FSType == "xfs" }},
}

func isMountedDisk(r *stagerecord.Stage) bool { return r.Kind() == volume.Disk && !r.IsBlock() }

// filesystemProbes returns the checks that all disks share on a node.
func (c *Checker) filesystemProbes() []probe {
	list := c.unlessLacking(c.blkidLack(), c.tools("blkid")...)
	var modules []string
	var missingModule *lack
	for _, f := range filesystems {
		tools := slices.DeleteFunc([]string{f.mkfs, f.fsck, f.grow}, func(name string) bool { return name == "" })
		missingTool := cmp.Or(c.formatLack(f), c.toolLack(f.grow, "expand "+f.title+" volumes", f.isUsedBy))
		list = append(list, c.unlessLacking(missingTool, c.tools(tools...)...)...)
		modules, missingModule = append(modules, f.module), cmp.Or(missingModule, c.driverLack(f))
	}
	list = append(list, c.unlessLacking(missingModule, c.modules(filesystemModulesLine, modules...))...)
	return append(list, c.simpleProbe("journal replay", c.journalReplay))
}

func (c *Checker) blkidLack() *lack {
	return c.toolLack("blkid", "mount ext4 and XFS volumes", isMountedDisk)
}

func (c *Checker) formatLack(f filesystem) *lack {
	if l := c.toolLack(f.mkfs, "mount new "+f.title+" volumes", f.isUsedBy); l != nil || f.fsck == "" {
		return l
	}
	return c.toolLack(f.fsck, "check "+f.title+" volumes", f.isUsedBy)
}

func (c *Checker) driverLack(f filesystem) *lack {
	return c.moduleLack(filesystemModulesLine, "mount "+f.title+" volumes", f.isUsedBy, f.module)
}

// canFormat reports whether the node can create and mount at least one type of filesystem.
func (c *Checker) canFormat() bool {
	isComplete := func(f filesystem) bool { return c.formatLack(f) == nil && c.driverLack(f) == nil }
	return c.blkidLack() == nil && slices.ContainsFunc(filesystems, isComplete)
}
