package nfs

import "strings"

// CanForward reports whether a mount with these options can use a node-local address.
// Forwarding needs NFS 4.1 or later over plain TCP. Older versions open extra connections for
// locks and callbacks. RDMA bypasses nftables. TLS and Kerberos verify the server's name.
func CanForward(options []string) bool {
	for option := range strings.SplitSeq(strings.Join(options, ","), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(option), "=")
		var direct bool
		switch name {
		case "v2", "v3", "v4.0", "rdma", "udp":
			direct = true
		case "vers", "nfsvers":
			direct = !strings.HasPrefix(value, "4") || value == "4.0"
		case "minorversion":
			direct = value == "0"
		case "proto":
			direct = !strings.HasPrefix(value, "tcp")
		case "xprtsec":
			direct = value != "none"
		case "sec":
			direct = strings.Contains(value, "krb5")
		}
		if direct {
			return false
		}
	}
	return true
}
