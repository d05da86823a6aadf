package assemble

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
)

// Certs reads the TLS certificates for the directory service. It returns nil if this
// process is neither a server nor a client of that service. Call it before hostroot.Enter,
// because the files are mounted in the container.
func Certs(c config.Config, log logrus.FieldLogger) (*certs.Source, error) {
	files, _, err := Identity(c, log)
	return files, err
}

// Identity is like Certs, and also returns the machine's own identity, which is nil without a list of hosts.
func Identity(c config.Config, log logrus.FieldLogger) (files *certs.Source, id *member.Identity, err error) {
	if len(c.Hosts) == 0 {
		files, err = sharedCerts(c, log)
		return files, nil, err
	}
	files = &certs.Source{}
	if _, err := os.Stat(filepath.Join(c.Directory.CertDir, certs.CertFile)); c.SharedCertificates && !errors.Is(err, fs.ErrNotExist) {
		if files, err = sharedCerts(c, log); err != nil {
			return nil, nil, err
		}
	}
	id, err = member.Open(c, files)
	return files, id, err
}

func sharedCerts(c config.Config, log logrus.FieldLogger) (*certs.Source, error) {
	serves := c.HasMovablePools()
	if !serves && c.Mode != config.Router && len(c.Directory.Followed()) == 0 {
		return nil, nil
	}
	files, err := certs.Open(c.Directory.CertDir, log)
	if err == nil && serves {
		err = files.CheckServer()
	}
	if err == nil && c.Mode == config.Router {
		err = files.CheckRouter()
	}
	return files, err
}
