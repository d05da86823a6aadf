package run

import "slices"

// Other is the metric label value for unknown tools and subcommands.
const Other = "other"

// kinds lists the tools and verbs (subcommands) that have their own metric labels. Tools
// without verbs map to nil.
var kinds = map[string][]string{
	"zfs":          {"clone", "create", "destroy", "get", "inherit", "list", "receive", "rename", "send", "set", "snapshot"},
	"zpool":        {"events", "get"},
	"iscsiadm":     {"iface", "node", "session"},
	"multipathd":   {"resize", "show"},
	"restic":       {"backup", "check", "dump", "forget", "prune", "restore", "snapshots"},
	"dmsetup":      {"create", "remove"},
	"tarn-diskio":  {"grow", "read", "trim"},
	"tarn-syscall": {"bindro", "flush", "mount", "setro", "setrw", "stat", "statfs", "unmount", "write"},

	"blkid": nil, "e2fsck": nil, "exportfs": nil, "mkfs.ext3": nil, "mkfs.ext4": nil, "mkfs.xfs": nil,
	"modprobe": nil, "mount": nil, "multipath": nil, "resize2fs": nil, "umount": nil, "xfs_growfs": nil,
}

// Kind returns the tool and its subcommand (verb) for use as metric labels. Unknown values
// are replaced with the constant Other, which limits the number of label values. The verb is
// empty if the tool has no subcommands.
func (c Child) Kind() (tool, verb string) {
	verbs, known := kinds[c.Tool]
	switch {
	case !known:
		return Other, Other
	case len(verbs) == 0:
		return c.Tool, ""
	case !slices.Contains(verbs, c.Verb):
		return c.Tool, Other
	}
	return c.Tool, c.Verb
}
