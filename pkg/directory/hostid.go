package directory

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
)

// HostID returns the hostid, which ZFS uses to distinguish the hosts that can import a pool. It
// returns "" if no ID is readable. root is the host's root directory. The module parameter
// spl_hostid overrides /etc/hostid (zone_get_hostid in module/os/linux/spl/spl-generic.c).
func HostID(root fs.FS) string {
	if text, err := fs.ReadFile(root, "sys/module/spl/parameters/spl_hostid"); err == nil {
		if id, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && id != 0 {
			return fmt.Sprintf("%08x", uint32(id))
		}
	}
	id, err := fs.ReadFile(root, "etc/hostid")
	if err != nil || len(id) < 4 || [4]byte(id) == [4]byte{} {
		return ""
	}
	return fmt.Sprintf("%08x", binary.NativeEndian.Uint32(id))
}
