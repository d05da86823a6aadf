package volume

import (
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

const (
	maxNQN     = 223 // NVMF_NQN_SIZE in include/linux/nvme.h
	hostSuffix = ":host"
	maxNQNBase = maxNQN - len("::") - 32 - MaxNodeName - len(hostSuffix)
)

// NQNScheme derives the NVMe names of a driver instance. Each publication has its own subsystem, so
// that removing it affects no other node. It also has its own host name, because keys belong to that name.
type NQNScheme struct {
	base string
}

// NQN returns the NVMe names of the same instance. It fails if they could become too long.
func (n IQNScheme) NQN() (NQNScheme, error) {
	if len(n.base) > maxNQNBase {
		return NQNScheme{}, fault.New(fault.Invalid, "the combined length of the IQN prefix and instance is %d bytes, but NVMe allows %d: use iSCSI", len(n.base), maxNQNBase)
	}
	return NQNScheme{"nqn." + strings.TrimPrefix(n.base, "iqn.")}, nil
}

// Base returns the common prefix of the instance's names.
func (n NQNScheme) Base() string { return n.base }

// Volume returns the common prefix of a volume's subsystems.
func (n NQNScheme) Volume(uuid string) string { return n.base + ":" + uuid }

// Subsystem identifies the NVMe subsystem through which one node reaches a volume during one publication.
type Subsystem struct {
	NQN, UUID string
	// Node is the node's name, which is shortened if the NQN would otherwise be too long.
	Node        string
	Publication PublicationID
}

// Host returns the name with which the node connects.
func (s Subsystem) Host() string { return s.NQN + hostSuffix }

// Subsystem returns the subsystem of a publication.
func (n NQNScheme) Subsystem(uuid, node string, id PublicationID) Subsystem {
	prefix := n.Volume(uuid) + ":"
	nqn := appendPublication(prefix, node, id, maxNQN-len(hostSuffix))
	node, _, _ = strings.Cut(nqn[len(prefix):], ":")
	return Subsystem{NQN: nqn, UUID: uuid, Node: node, Publication: id}
}

// ParseSubsystem is the reverse of Subsystem. It returns false for a name of another instance or program.
func (n NQNScheme) ParseSubsystem(nqn string) (Subsystem, bool) {
	rest, isOurs := strings.CutPrefix(nqn, n.base+":")
	uuid, rest, _ := strings.Cut(rest, ":")
	node, id, hasNode := cutPublication(rest)
	if !isOurs || !validNQN(nqn) || !ValidUUID(uuid) || !hasNode {
		return Subsystem{}, false
	}
	return Subsystem{NQN: nqn, UUID: uuid, Node: node, Publication: id}, true
}

// validNQN reports whether s has the form of the names that NQNScheme derives. Such a name is safe in a
// path, and in the options of a connection.
func validNQN(s string) bool {
	rest, ok := strings.CutPrefix(s, "nqn.")
	return ok && validIQN("iqn."+rest)
}
