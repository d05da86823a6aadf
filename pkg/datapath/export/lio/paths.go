package lio

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"path"
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	fabricDir = "target/iscsi"
	coreDir   = "target/core"
)

// lunDir is the name of the LUN, in the portal group and in each ACL.
var lunDir = fmt.Sprintf("lun_%d", volume.LUN)

// firstHBA is the lowest number that Tarn uses for an HBA, the iblock_N directory that
// contains backstores. Tools based on rtslib-fb use numbers below 2^20, so the numbers
// cannot collide.
const firstHBA = 1 << 30

// targetPaths holds the configfs paths of one volume. They depend only on the instance and
// the UUID, so they are the same after a restart.
type targetPaths struct {
	uuid string
	iqn  string

	target string
	tpg    string
	lun    string
	// lunLink is the symbolic link from the LUN to the backstore.
	lunLink string

	hba       string
	backstore string
}

func (e *Exporter) pathsFor(uuid string) targetPaths {
	mark := newInstanceTag(e.naming)
	n := targetPaths{uuid: uuid, iqn: e.naming.Target(uuid)}
	n.target = path.Join(fabricDir, n.iqn)
	n.tpg = path.Join(n.target, "tpgt_1")
	n.lun = path.Join(n.tpg, "lun", lunDir)
	n.hba = mark.hba()
	n.backstore = path.Join(n.hba, mark.prefix()+uuid)
	n.lunLink = path.Join(n.lun, path.Base(n.backstore))
	return n
}

// acl returns the path of an initiator's ACL.
func (n targetPaths) acl(initiator string) string { return path.Join(n.tpg, "acls", initiator) }

// instanceTag identifies the backstores of a driver instance. It is derived from a hash of
// the instance's base IQN. 30 bits of the hash form the number of the iblock_N directory.
// Another 32 bits appear in each backstore's name.
type instanceTag struct {
	number uint32
	digits string
}

func newInstanceTag(naming volume.IQNScheme) instanceTag {
	sum := sha256.Sum256([]byte(naming.BaseIQN()))
	return instanceTag{
		number: firstHBA | binary.BigEndian.Uint32(sum[:4])&(firstHBA-1),
		digits: hex.EncodeToString(sum[4:8]),
	}
}

func (m instanceTag) hba() string { return path.Join(coreDir, fmt.Sprintf("iblock_%d", m.number)) }

func (m instanceTag) prefix() string { return "tarn-" + m.digits + "-" }

var backstorePattern = regexp.MustCompile(`^tarn-[0-9a-f]{8}-[0-9a-f]{32}$`)

// IsBackstoreName reports whether a backstore belongs to any instance of Tarn.
func IsBackstoreName(name string) bool { return backstorePattern.MatchString(name) }

// backstoreUUID returns the volume UUID in a backstore name, or false if the backstore does
// not belong to this instance.
func (m instanceTag) backstoreUUID(name string) (string, bool) {
	uuid, ok := strings.CutPrefix(name, m.prefix())
	return uuid, ok && volume.ValidUUID(uuid)
}
