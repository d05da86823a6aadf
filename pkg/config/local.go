package config

import (
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/lock"
)

const loopback = "127.0.0.1"

// completeLocalOnly supplies the addresses that a single machine does not need. They are part of IDs and reports.
func (c *Config) completeLocalOnly() {
	if !c.LocalOnly {
		return
	}
	for i := range c.Pools {
		if len(c.Pools[i].Addresses) == 0 {
			c.Pools[i].Addresses = []string{loopback}
		}
	}
	if len(c.Pools)+len(c.PortalHints) == 0 {
		c.PortalHints = []string{loopback}
	}
}

// GrantDir returns the directory that the controller and the node service of one machine share, regardless of RunDir.
func (c *Config) GrantDir() string {
	return filepath.Join(lock.Dir(c.RunDir), "local", c.DriverName+"_"+strings.ToLower(c.Instance))
}
