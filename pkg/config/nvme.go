package config

import (
	"net/netip"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The values of Config.NVMeAuthentication.
const (
	nvmeAuthenticationRequired = "required"
	nvmeAuthenticationNone     = "none"
)

// AuthenticatesNVMe reports whether the pools' CHAP settings also apply to NVMe.
func (c *Config) AuthenticatesNVMe() bool { return c.NVMeAuthentication != nvmeAuthenticationNone }

// NVMeNaming returns the scheme of the instance's NVMe names.
func (c *Config) NVMeNaming() (volume.NQNScheme, error) {
	naming, err := c.Naming()
	if err != nil {
		return volume.NQNScheme{}, err
	}
	return naming.NQN()
}

func (c *Config) checkNVMe() error {
	if a := c.NVMeAuthentication; a != "" && a != nvmeAuthenticationRequired && a != nvmeAuthenticationNone {
		return invalidSetting("nvmeAuthentication", a, "required or none")
	}
	if !c.Serves(volume.NVMe) {
		return nil
	}
	if _, err := c.NVMeNaming(); err != nil {
		return err
	}
	return c.checkNVMePorts()
}

// checkNVMePorts requires a listener for each pool, because a host closes it while that pool's exports are incomplete.
func (c *Config) checkNVMePorts() error {
	type user struct{ pool, protocol string }
	users := map[netip.AddrPort]user{}
	for _, protocol := range []string{volume.ISCSI, volume.NVMe} {
		for _, p := range c.Pools {
			for _, text := range p.Addresses {
				address, _ := volume.ParseAddress(text) // completePools has validated it
				at, this := netip.AddrPortFrom(address, p.Ports()[protocol]), user{p.Name, protocol}
				if other, isTaken := users[at]; isTaken && other != this && protocol == volume.NVMe {
					return fault.New(fault.Invalid, "pool %q cannot serve nvme at %s, where pool %q serves %s: set another pools.nvmePort", p.Name, at, other.pool, other.protocol)
				}
				users[at] = this
			}
		}
	}
	return nil
}
