package config

import "github.com/tarn-csi/tarn/pkg/base/lock"

// InstanceLock returns the lock for the configured Tarn instance. It does not acquire the
// lock.
func (c *Config) InstanceLock() (*lock.Instance, error) {
	naming, err := c.Naming()
	if err != nil {
		return nil, err
	}
	i := &lock.Instance{Dir: lock.Dir(c.RunDir), Name: naming.BaseIQN(), Protocols: c.Protocols}
	for _, p := range c.Pools {
		i.Parents = append(i.Parents, p.Parent)
	}
	return i, nil
}
