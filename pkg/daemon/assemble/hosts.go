package assemble

import (
	"os"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
)

// Hosts returns the storage hosts of a router.
func Hosts(c config.Config, tlsSource *certs.Source, log logrus.FieldLogger, options ...grpc.DialOption) (*hosts.Set, error) {
	name, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	return hosts.New(hosts.Config{
		Driver: c.DriverName, Routing: c.Routing, RetiredPools: c.RetiredPools, Name: name, TLS: tlsSource.Client, DialOptions: options, Log: log,
	}), nil
}
