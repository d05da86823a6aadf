package assemble

import (
	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
)

// Identity reads the machine's certificate and its records of the other machines. Both results are nil
// without a list of hosts. Call it before hostroot.Enter.
func Identity(c config.Config) (*certs.Source, *member.Identity, error) {
	if len(c.Hosts) == 0 {
		return nil, nil, nil
	}
	source := &certs.Source{}
	id, err := member.Open(c, source)
	return source, id, err
}
