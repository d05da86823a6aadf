package volume

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"regexp"
	"strings"
	"unicode"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// These length limits keep IDs within the 128 bytes of csi.v0, and dataset names within the
// limits of ZFS and SCSI.
const (
	MaxPoolName  = 30
	MaxComponent = 48
	MaxNodeName  = 63
	MaxNodeID    = 128
	MaxIQN       = 223 // ISCSI_NAME_LEN, RFC 3720 3.2.6.1
)

// hashDigits is the number of hexadecimal SHA-256 digits in a hashed name (96 bits).
const hashDigits = 24

var (
	poolPattern      = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]*[a-z0-9])?$`)
	componentPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)
	mappedPattern    = regexp.MustCompile(`\.[0-9a-f]{24}$`)
	uuidPattern      = regexp.MustCompile(`^[0-9a-f]{32}$`)
)

// ValidPool reports whether s can be a pool's name in the configuration.
func ValidPool(s string) bool { return len(s) <= MaxPoolName && poolPattern.MatchString(s) }

// ValidUUID reports whether s is a volume's UUID: 32 lower-case hexadecimal digits.
func ValidUUID(s string) bool { return uuidPattern.MatchString(s) }

// NameComponent deterministically maps an orchestrator's name to a ZFS name component of at
// most MaxComponent bytes. Safe names are unchanged. Other names become a readable prefix
// plus a hash. Names that already look hashed are hashed again to prevent collisions.
func NameComponent(name string) string {
	if len(name) <= MaxComponent && componentPattern.MatchString(name) && !mappedPattern.MatchString(name) {
		return name
	}
	return hashName(name, MaxComponent, func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_'
	})
}

func hashName(name string, limit int, keep func(rune) bool) string {
	sum := sha256.Sum256([]byte(name))
	var prefix strings.Builder
	for _, r := range name {
		if prefix.Len() == limit-hashDigits-1 {
			break
		}
		if !keep(r) {
			r = '-'
		}
		prefix.WriteRune(r)
	}
	p := strings.Trim(prefix.String(), "-_")
	if p == "" {
		p = "x"
	}
	return p + "." + hex.EncodeToString(sum[:])[:hashDigits]
}

// ID identifies a volume in CSI requests.
type ID struct {
	Pool      string
	Component string
}

func (id ID) String() string { return id.Pool + "/" + id.Component }

// ParseID parses a volume ID. It returns fault.Invalid for an empty ID and fault.NotFound
// for a malformed ID.
func ParseID(s string) (ID, error) {
	if s == "" {
		return ID{}, fault.New(fault.Invalid, "the volume ID is empty")
	}
	pool, component, ok := strings.Cut(s, "/")
	if !ok || !ValidPool(pool) || !ValidComponent(component) {
		return ID{}, fault.New(fault.NotFound, "volume %q does not exist: a volume ID must have the form POOL/NAME", Printable(s))
	}
	return ID{Pool: pool, Component: component}, nil
}

// Printable shortens untrusted text for a message and replaces unprintable characters.
func Printable(s string) string {
	const limit = 140
	var b strings.Builder
	for _, r := range s {
		if b.Len() >= limit {
			b.WriteString("...")
			break
		}
		if !unicode.IsPrint(r) || r == unicode.ReplacementChar {
			r = '?'
		}
		b.WriteRune(r)
	}
	return b.String()
}

// NodeID identifies a node by its name and IP addresses.
type NodeID struct {
	Name      string
	Addresses []netip.Addr
}

// NodeName converts a host name to the name in a node ID. Long names are hashed. It returns
// fault.Invalid if the name is not an RFC 1123 subdomain.
func NodeName(host string) (string, error) {
	name := strings.ToLower(host)
	if !ValidSubdomain(name) {
		return "", fault.New(fault.Invalid, "node name %q is not an RFC 1123 subdomain (lower-case letters, digits, '-' and '.')", Printable(host))
	}
	if len(name) <= MaxNodeName {
		return name, nil
	}
	return hashName(name, MaxNodeName, func(r rune) bool { return r != '.' }), nil
}

func (n NodeID) String() string {
	parts := make([]string, len(n.Addresses))
	for i, a := range n.Addresses {
		parts[i] = a.String()
	}
	return n.Name + "@" + strings.Join(parts, ",")
}

// ParseNodeID parses the output of NodeID.String. It returns fault.Invalid for an empty ID
// and fault.NotFound for a malformed ID.
func ParseNodeID(s string) (NodeID, error) {
	if s == "" {
		return NodeID{}, fault.New(fault.Invalid, "the node ID is empty")
	}
	id, why := parseNodeID(s)
	if why != "" {
		return NodeID{}, fault.New(fault.NotFound, "node %q is unknown: %s: a node ID must have the form NAME@ADDRESS[,ADDRESS]", Printable(s), why)
	}
	return id, nil
}

// parseNodeID returns the parsed ID, or the reason why s is invalid.
func parseNodeID(s string) (NodeID, string) {
	if len(s) > MaxNodeID {
		return NodeID{}, "it is too long"
	}
	name, list, ok := strings.Cut(s, "@")
	if !ok {
		return NodeID{}, "it has no address"
	}
	if len(name) > MaxNodeName || !ValidSubdomain(name) {
		return NodeID{}, "its name is not an RFC 1123 subdomain"
	}
	id := NodeID{Name: name}
	for part := range strings.SplitSeq(list, ",") {
		a, err := ParseAddress(part)
		if err != nil {
			return NodeID{}, err.Error()
		}
		id.Addresses = append(id.Addresses, a)
	}
	return id, ""
}

// ParseAddress parses a literal unicast IP address. It rejects addresses that do not
// identify a node unambiguously. These are IPv4-mapped, multicast, broadcast, unspecified
// and link-local addresses, and addresses with an IPv6 zone.
func ParseAddress(s string) (netip.Addr, error) {
	a, err := netip.ParseAddr(s)
	if err != nil || a.Zone() != "" || a.String() != s {
		return netip.Addr{}, fault.New(fault.Invalid, "%q is not a literal IP address in canonical form", Printable(s))
	}
	if a.Is4In6() || a.IsUnspecified() || a.IsMulticast() || a.IsLinkLocalUnicast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255}) {
		return netip.Addr{}, fault.New(fault.Invalid, "%q is not a global unicast address", Printable(s))
	}
	return a, nil
}
