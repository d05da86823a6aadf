package realhost

import (
	"bytes"
	"os"
	"sync"
)

// ISCSIDatabase returns the directory of open-iscsi's records: /etc/iscsi on
// Debian 12, and /var/lib/iscsi on Debian 13. The path is compiled into iscsiadm.
var ISCSIDatabase = sync.OnceValue(func() string {
	program, err := os.ReadFile("/sbin/iscsiadm")
	if err == nil && bytes.Contains(program, []byte("/var/lib/iscsi/nodes")) {
		return "/var/lib/iscsi"
	}
	return "/etc/iscsi"
})
