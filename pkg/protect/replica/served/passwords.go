package served

import (
	"crypto/sha256"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// PasswordDigest checks its arguments, because they can come from another host, and become a file name.
func (s Pool) PasswordDigest(uuid, node string) (string, error) {
	if s.Pool.CHAP != volume.CHAPSecrets {
		return "", nil
	}
	if !volume.ValidUUID(uuid) || !volume.ValidSubdomain(node) {
		return "", fault.New(fault.Invalid, "%q and %q are not a UUID and a node name", volume.Printable(uuid), volume.Printable(node))
	}
	g := export.Grant{Node: node}
	if isStored, err := s.Controller.Publisher().AddCredentials(s.Pool, &record.Volume{UUID: uuid}, &g); !isStored {
		return "", err
	}
	text := fmt.Sprintf("%q", []string{uuid, node, g.CHAP.User, g.CHAP.Password, g.CHAP.MutualUser, g.CHAP.MutualPassword})
	return fmt.Sprintf("%x", sha256.Sum256([]byte(text))), nil
}
