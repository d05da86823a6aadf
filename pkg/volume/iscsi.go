package volume

import (
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// LUN is the logical unit number of every volume. The driver avoids LUN 0. If LUN 0 is
// removed, the kernel's iSCSI target (LIO) substitutes a virtual disk, so a node would read
// zeros instead of getting an error.
const LUN = 1

// MaxLUN is the highest logical unit number that SCSI flat addressing supports (SAM-5,
// 4.7.7.3).
const MaxLUN = 1<<14 - 1

// IQNScheme derives the iSCSI names of a driver instance. The names include the instance, so
// that instances on the same host never touch each other's targets.
type IQNScheme struct {
	base string
}

var (
	iqnPattern       = regexp.MustCompile(`^iqn\.[0-9]{4}-[0-9]{2}\.[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[a-z0-9._-]+)*$`)
	iscsiNamePattern = regexp.MustCompile(`^(iqn|eui|naa)\.[a-z0-9.:_-]*$`)
	authorityPattern = regexp.MustCompile(`^(iqn\.[0-9]{4}-[0-9]{2}\.[a-z0-9]|(eui|naa)\.[0-9a-f])`)
	instancePattern  = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)
)

// maxBase is the maximum length of the common prefix of an instance's IQNs. An initiator IQN
// appends ":node:" and a node name to the prefix, and the result must not exceed MaxIQN.
const maxBase = MaxIQN - MaxNodeName - len(":node:")

// NewIQNScheme returns the IQNScheme of a driver instance. An example of a prefix is
// iqn.2026-01.io.github.tarn-csi.
//
// The prefix and the instance name are converted to lower case. iSCSI names are
// case-insensitive (RFC 3722), but the kernel compares them byte by byte.
func NewIQNScheme(prefix, instance string) (IQNScheme, error) {
	prefix, instance = strings.ToLower(prefix), strings.ToLower(instance)
	if !iqnPattern.MatchString(prefix) {
		return IQNScheme{}, fault.New(fault.Invalid, "IQN prefix %q must have the form iqn.YYYY-MM.reversed.domain[:text]", Printable(prefix))
	}
	if !instancePattern.MatchString(instance) {
		return IQNScheme{}, fault.New(fault.Invalid, "instance %q may contain only lower-case letters, digits, '-' and '.'", Printable(instance))
	}
	base := prefix + ":" + instance
	if len(base) > maxBase {
		return IQNScheme{}, fault.New(fault.Invalid, "the combined length of the IQN prefix and instance is %d bytes; the limit is %d bytes", len(base), maxBase)
	}
	return IQNScheme{base: base}, nil
}

// Target returns the target IQN of a volume.
func (n IQNScheme) Target(uuid string) string { return n.base + ":" + uuid }

// UUID returns the volume UUID in a target IQN, or false if the target does not belong to
// this instance.
func (n IQNScheme) UUID(iqn string) (string, bool) {
	rest, ok := strings.CutPrefix(iqn, n.base+":")
	if !ok || !ValidUUID(rest) {
		return "", false
	}
	return rest, true
}

// Initiator returns the IQN with which a node logs in during one publication.
func (n IQNScheme) Initiator(node string, id PublicationID) string {
	return appendPublication(n.base+":node:", node, id, MaxIQN)
}

// PublicationOf is the reverse of Initiator. It returns false for the name of another node, instance or program.
func (n IQNScheme) PublicationOf(initiator, node string) (PublicationID, bool) {
	_, id, ok := cutPublication(strings.TrimPrefix(initiator, n.base+":node:"))
	return id, ok && n.Initiator(node, id) == initiator
}

// BaseIQN returns the common prefix of the driver instance's IQNs. The instance also uses
// this prefix to mark files and iSCSI backstores as its own.
func (n IQNScheme) BaseIQN() string { return n.base }

// SafeISCSIName reports whether s is an iSCSI name that is safe to use in a path or as a
// command argument. It checks only the prefix (iqn, eui or naa), the length and the
// lower-case character set (RFC 3722). It is less strict than ValidISCSIName, because other
// tools create names that are not fully valid.
func SafeISCSIName(s string) bool { return len(s) <= MaxIQN && iscsiNamePattern.MatchString(s) }

// ValidISCSIName is like SafeISCSIName, but also requires that a naming authority follows
// the iqn, eui or naa prefix.
func ValidISCSIName(s string) bool { return SafeISCSIName(s) && authorityPattern.MatchString(s) }

// validIQN reports whether s has the form of the names that IQNScheme derives.
func validIQN(s string) bool { return len(s) <= MaxIQN && iqnPattern.MatchString(s) }
