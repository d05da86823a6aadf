package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// KMS configures a KMS v2 plugin, which wraps the keys of encrypted volumes.
type KMS struct {
	// Name selects the plugin in a StorageClass. Each encrypted volume records this name.
	Name string `yaml:"name"`
	// Endpoint is the plugin's socket. With HostRoot, this is a path on the host.
	Endpoint string `yaml:"endpoint"`
	// Timeout is the time limit for one call to the plugin.
	Timeout time.Duration `yaml:"timeout"`
}

// KMSSocketPath returns the path in the endpoint of a KMS plugin.
func KMSSocketPath(endpoint string) (string, error) {
	path, err := SocketPath(strings.TrimSpace(endpoint))
	if strings.HasPrefix(path, "/@") {
		return "", invalidSetting("endpoint", endpoint, "a socket file such as unix:///run/tarn/kms.sock, because any user can listen on an abstract socket")
	}
	return path, err
}

func (c *Config) completeKMS() error {
	for i := range c.KMS {
		k := &c.KMS[i]
		k.Name, k.Timeout = input.Word(k.Name), cmp.Or(k.Timeout, kms.DefaultTimeout)
		if !volume.ValidPool(k.Name) {
			return invalidSetting("kms.name", k.Name, fmt.Sprintf("1 to %d letters, digits, '-' and '_', with no '-' or '_' at the ends", volume.MaxPoolName))
		}
		if slices.ContainsFunc(c.KMS[:i], func(other KMS) bool { return other.Name == k.Name }) {
			return fault.New(fault.Invalid, "kms.name %q is given twice: give each KMS its own name", k.Name)
		}
		if _, err := KMSSocketPath(k.Endpoint); err != nil {
			return fmt.Errorf("kms %q: %w", k.Name, err)
		}
		if k.Timeout < 100*time.Millisecond || k.Timeout > 5*time.Minute {
			return invalidSetting("kms.timeout", k.Timeout.String(), "from 100ms to 5m")
		}
	}
	return nil
}

// addKMS adds the plugins that are given by --kms. If the file has a plugin of the same name,
// the flag overrides its endpoint.
func (c *Config) addKMS(flags []string) error {
	inFile := len(c.KMS)
	for _, flag := range flags {
		name, endpoint, ok := strings.Cut(flag, "=")
		if !ok {
			return invalidSetting("--kms", flag, "NAME=ENDPOINT, such as local=unix:///run/tarn/kms.sock")
		}
		if i := slices.IndexFunc(c.KMS[:inFile], func(k KMS) bool { return input.Word(k.Name) == input.Word(name) }); i >= 0 {
			c.KMS[i].Endpoint = endpoint
			continue
		}
		c.KMS = append(c.KMS, KMS{Name: name, Endpoint: endpoint})
	}
	return nil
}
