package localmount

import (
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// attribute is the effect of a mount option on the flags of fsmount(2).
type attribute struct{ mask, value int }

// attributes has the options that apply to one mount, and so leave the storage host's own mount unchanged.
var attributes = map[string]attribute{
	"ro": {unix.MOUNT_ATTR_RDONLY, unix.MOUNT_ATTR_RDONLY}, "rw": {mask: unix.MOUNT_ATTR_RDONLY},
	"nosuid": {unix.MOUNT_ATTR_NOSUID, unix.MOUNT_ATTR_NOSUID}, "suid": {mask: unix.MOUNT_ATTR_NOSUID},
	"nodev": {unix.MOUNT_ATTR_NODEV, unix.MOUNT_ATTR_NODEV}, "dev": {mask: unix.MOUNT_ATTR_NODEV},
	"noexec": {unix.MOUNT_ATTR_NOEXEC, unix.MOUNT_ATTR_NOEXEC}, "exec": {mask: unix.MOUNT_ATTR_NOEXEC},
	"nodiratime": {unix.MOUNT_ATTR_NODIRATIME, unix.MOUNT_ATTR_NODIRATIME}, "diratime": {mask: unix.MOUNT_ATTR_NODIRATIME},
	"noatime": {unix.MOUNT_ATTR__ATIME, unix.MOUNT_ATTR_NOATIME}, "relatime": {mask: unix.MOUNT_ATTR__ATIME},
	"strictatime": {unix.MOUNT_ATTR__ATIME, unix.MOUNT_ATTR_STRICTATIME}, "atime": {mask: unix.MOUNT_ATTR__ATIME},
}

// ignored has the options that only tune the connection and the caches of NFS (nfs(5)). The label of
// SELinux is among them, because a host that enforces labels mounts no dataset locally.
var ignored = strings.Fields(`vers nfsvers minorversion hard soft softerr intr nointr timeo retrans retry rsize wsize nconnect max_connect
proto tcp port resvport noresvport ac actimeo acregmin acregmax acdirmin acdirmax cto nocto lookupcache rdirplus nordirplus
sharecache nosharecache fsc nofsc lock nolock local_lock sec=sys async defaults _netdev fg context`)

// CheckOptions returns an error for the first option that only NFS can honour, such as sync or sec=krb5.
// The error omits the option's value, which may be secret.
func CheckOptions(options []string) error {
	_, err := flagsOf(options)
	return err
}

func flagsOf(options []string) (flags int, _ error) {
	for _, option := range options {
		name, _, _ := strings.Cut(option, "=")
		a, isKnown := attributes[option]
		if !isKnown && !slices.Contains(ignored, name) && !slices.Contains(ignored, option) {
			return 0, fault.New(fault.Precondition, "a local mount cannot honour the mount option %q", volume.Printable(name))
		}
		flags = flags&^a.mask | a.value
	}
	return flags, nil
}
