package volume

import (
	"net/netip"
	"strconv"
	"strings"
)

// The well-known ports of an NFS server (RFC 7530), an iSCSI portal (RFC 7143) and an NVMe/TCP target.
const (
	DefaultNFSPort   = 2049
	DefaultISCSIPort = 3260
	DefaultNVMePort  = 4420
)

// SplitPortal parses HOST, HOST:PORT, [IPV6]:PORT, [IPV6] or IPV6. It returns the
// host without brackets, and DefaultISCSIPort if s has no port.
func SplitPortal(s string) (host string, port int, ok bool) {
	host, port = s, DefaultISCSIPort
	if strings.Count(s, ":") == 1 || strings.Contains(s, "]:") {
		i := strings.LastIndexByte(s, ':')
		n, err := strconv.ParseUint(s[i+1:], 10, 16)
		if err != nil || n == 0 {
			return "", 0, false
		}
		host, port = s[:i], int(n)
	}
	bracketed := strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]")
	if bracketed {
		host = host[1 : len(host)-1]
	}
	if a, err := netip.ParseAddr(host); err == nil {
		return host, port, a.Zone() == "" && (!bracketed || a.Is6())
	}
	return host, port, !bracketed && ValidHostName(host)
}

// validPortal reports whether s is a valid iSCSI portal for a publish context. The port
// number must not have leading zeros.
func validPortal(s string) bool {
	host, port, ok := SplitPortal(s)
	hasPort := strings.Trim(s, "[]") != host
	return ok && validHost(host) && (!hasPort || strings.HasSuffix(s, ":"+strconv.Itoa(port)))
}

func validPortals(s string) bool {
	list := strings.Split(s, ",")
	if len(list) > maxPortals {
		return false
	}
	for _, p := range list {
		if !validPortal(p) {
			return false
		}
	}
	return true
}
