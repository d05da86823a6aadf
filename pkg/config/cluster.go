package config

import (
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// KeyService configures how the nodes of a Kubernetes cluster fetch their CHAP keys from the
// controller.
type KeyService struct {
	// Port is the TCP port on which the controller serves the keys. Zero disables the service.
	Port int64 `yaml:"port"`
	// Addresses are the IP addresses at which nodes reach Port. The default is those of the pools.
	Addresses []string `yaml:"addresses"`
	// ConfigMap is the object in which the controller publishes its addresses and certificate.
	ConfigMap string `yaml:"configMap"`
	// NodeAccount is the service account of the node pods.
	NodeAccount string `yaml:"nodeAccount"`
	// HostAccount is the service account of the controller pods.
	HostAccount string `yaml:"hostAccount"`
	// Dir is the path at which a node pod mounts the ConfigMap and the pod's service account
	// token. If Dir is empty, the node does not fetch a key.
	Dir string `yaml:"dir"`
}

// FetchedKeyFile returns the path on the host at which a node caches its fetched CHAP key.
func (c *Config) FetchedKeyFile() string { return filepath.Join(c.StateDir, "fetched-key.json") }

func (c *Config) bindCluster(set *pflag.FlagSet) {
	set.StringVar(&c.Kubeconfig, "kubeconfig", "", "kubeconfig for a controller or a router that runs in no pod")
	set.StringVar(&c.MasterKeySecret, "master-key-secret", "", "with --mode controller: name of the Kubernetes Secret that holds the master key if --master-key-file does not exist; a missing Secret is created")
	set.StringVar(&c.HostName, "host-name", "", "name of this storage host or router, if the configuration lists hosts (default: the host name)")
	set.StringVar(&c.CASecret, "ca-secret", "", "with --mode router: name of the Kubernetes Secret that holds the CA; a missing Secret is created")
	set.StringVar(&c.KMSKeyFile, "kms-key-file", c.KMSKeyFile, "key file of \"tarn kms serve\", for saved keys and joining hosts")
	k := &c.KeyService
	set.StringVar(&k.HostAccount, "key-service-host-account", k.HostAccount, "service account of the pods that may fetch their storage host's certificate")
	set.Int64Var(&k.Port, "key-service-port", 0, "port of the key service, through which the controller gives nodes their iSCSI (CHAP) keys (default: disabled)")
	set.StringSliceVar(&k.Addresses, "key-service-address", nil, "IP address at which nodes reach the key service, such as that of the router's Service; repeatable (default: the addresses of the pools)")
	set.StringVar(&k.ConfigMap, "key-service-config-map", k.ConfigMap, "ConfigMap in which the controller publishes the addresses and certificate that nodes need to fetch their iSCSI keys")
	set.StringVar(&k.NodeAccount, "key-service-node-account", k.NodeAccount, "service account of the pods that may fetch their node's iSCSI key from the controller")
	set.StringVar(&k.Dir, "key-service-dir", "", "path at which a node pod mounts its token and the --key-service-config-map, to fetch its iSCSI key from the controller")
}

func (c *Config) completeCluster() error {
	k := &c.KeyService
	if k.Port < 0 || k.Port > math.MaxUint16 {
		return invalidSetting("keyService.port", strconv.FormatInt(k.Port, 10), "a port from 1 to 65535, or 0 to disable the service")
	}
	for _, a := range k.Addresses {
		if _, err := volume.ParseAddress(a); err != nil {
			return fmt.Errorf("keyService.addresses: %w: %s", err, addressAdvice)
		}
	}
	const name, path = "the name of a Kubernetes object", "an absolute path"
	for _, s := range []struct {
		key      string
		value    *string
		optional bool
		valid    func(string) bool
		want     string
	}{
		{"kubeconfig", &c.Kubeconfig, true, filepath.IsAbs, path},
		{"masterKeySecret", &c.MasterKeySecret, true, volume.ValidSubdomain, name},
		{"keyService.configMap", &k.ConfigMap, false, volume.ValidSubdomain, name},
		{"keyService.nodeAccount", &k.NodeAccount, false, volume.ValidSubdomain, name},
		{"keyService.hostAccount", &k.HostAccount, false, volume.ValidSubdomain, name},
		{"caSecret", &c.CASecret, true, volume.ValidSubdomain, name},
		{"kmsKeyFile", &c.KMSKeyFile, false, filepath.IsAbs, path},
		{"sharedSettings", &c.SharedSettings, true, filepath.IsAbs, path},
		{"keyService.dir", &k.Dir, true, filepath.IsAbs, path},
	} {
		*s.value = strings.TrimSpace(*s.value)
		if !s.valid(*s.value) && (*s.value != "" || !s.optional) {
			return invalidSetting(s.key, *s.value, s.want)
		}
	}
	return nil
}
