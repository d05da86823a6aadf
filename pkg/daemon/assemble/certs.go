package assemble

import (
	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
)

// Certs reads the TLS certificates for the directory service. It returns nil if this
// process is neither a server nor a client of that service. Call it before hostroot.Enter,
// because the files are mounted in the container.
func Certs(c config.Config, log logrus.FieldLogger) (*certs.Source, error) {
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
