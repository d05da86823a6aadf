package direct

import (
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// The tables follow libmount/src/optmap.c of util-linux.
var (
	setsFlags = map[string]int{
		"ro": unix.MS_RDONLY, "nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC,
		"sync": unix.MS_SYNCHRONOUS, "dirsync": unix.MS_DIRSYNC, "mand": unix.MS_MANDLOCK, "silent": unix.MS_SILENT,
		"noatime": unix.MS_NOATIME, "nodiratime": unix.MS_NODIRATIME, "relatime": unix.MS_RELATIME, "strictatime": unix.MS_STRICTATIME,
		"lazytime": unix.MS_LAZYTIME, "iversion": unix.MS_I_VERSION, "nosymfollow": unix.MS_NOSYMFOLLOW,
		"bind": unix.MS_BIND, "remount": unix.MS_REMOUNT,
		"user": unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC, "users": unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC,
		"owner": unix.MS_NOSUID | unix.MS_NODEV, "group": unix.MS_NOSUID | unix.MS_NODEV,
	}
	// undoes maps an option to the option whose flag it clears.
	undoes = map[string]string{
		"rw": "ro", "suid": "nosuid", "dev": "nodev", "exec": "noexec", "async": "sync", "nomand": "mand", "loud": "silent",
		"atime": "noatime", "diratime": "nodiratime", "norelatime": "relatime", "nostrictatime": "strictatime",
		"nolazytime": "lazytime", "noiversion": "iversion", "symfollow": "nosymfollow",
	}
	propagationFlags = map[string]int{
		"shared": unix.MS_SHARED, "rshared": unix.MS_SHARED | unix.MS_REC,
		"slave": unix.MS_SLAVE, "rslave": unix.MS_SLAVE | unix.MS_REC,
		"private": unix.MS_PRIVATE, "rprivate": unix.MS_PRIVATE | unix.MS_REC,
		"unbindable": unix.MS_UNBINDABLE, "runbindable": unix.MS_UNBINDABLE | unix.MS_REC,
	}
	// fstabOptions matter only to the programs that read fstab(5).
	fstabOptions = strings.Fields("defaults auto noauto nofail _netdev comment user nouser nousers noowner nogroup")
	// labelOptions are dropped without SELinux, as mount(8) does. The kernel would reject them.
	labelOptions = strings.Fields("context fscontext defcontext rootcontext seclabel")
)

// options holds mount options in the form that mount(2) needs.
type options struct {
	flags int
	// data lists the options for the filesystem, in their original order.
	data []string
	// propagation lists the flags of the calls that follow the mount.
	propagation []int
}

// parseOptions separates the options that mount(8) handles from those of the filesystem. A later
// option overrides an earlier one.
func parseOptions(list []string, selinux bool) (options, error) {
	var o options
	for _, option := range list {
		name, _, _ := strings.Cut(option, "=")
		switch {
		case setsFlags[option] != 0:
			o.flags |= setsFlags[option]
		case undoes[option] != "":
			o.flags &^= setsFlags[undoes[option]]
		case propagationFlags[option] != 0:
			o.propagation = append(o.propagation, propagationFlags[option])
		case strings.HasPrefix(name, "X-mount.") && name != "X-mount.mkdir":
			// Ignoring X-mount.subdir, for example, would expose the whole volume.
			return options{}, fault.New(fault.Precondition, "the mount option %q needs the node's mount program: %s, or remove the option", name, distro.OfHost().Install("mount"))
		case slices.Contains(fstabOptions, name), strings.HasPrefix(strings.ToLower(name), "x-"):
		case slices.Contains(labelOptions, name) && !selinux:
		default:
			o.data = append(o.data, option)
		}
	}
	return o, nil
}
