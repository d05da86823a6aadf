package assemble

import (
	"errors"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/config"
)

// newKMS returns a client for each configured KMS. The clients connect after hostroot.Enter,
// so their sockets are paths on the host.
func newKMS(c config.Config, log logrus.FieldLogger) (kms.Clients, error) {
	var clients kms.Clients
	for _, k := range c.KMS {
		socket, err := config.KMSSocketPath(k.Endpoint)
		if err != nil {
			return nil, errors.Join(err, clients.Close())
		}
		client, err := kms.New(kms.Config{Name: k.Name, Socket: socket, Timeout: k.Timeout, Log: log})
		if err != nil {
			return nil, errors.Join(err, clients.Close())
		}
		clients = append(clients, client)
	}
	return clients, nil
}
