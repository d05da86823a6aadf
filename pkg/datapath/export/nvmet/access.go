package nvmet

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

const hostKey, controllerKey = "dhchap_key", "dhchap_ctrl_key"

// keysOf returns the settings of a grant's host. They are secret. An unused key is empty.
func (c call) keysOf(g export.Grant) (keys []setting, err error) {
	var host, controller string
	if g.CHAP != nil && !c.cfg.WithoutAuthentication {
		host, controller = g.CHAP.NVMeKeys()
		err = c.checkAuthentication()
	}
	return []setting{{hostKey, host}, {controllerKey, controller}}, err
}

// admit recreates the node's host, because older kernels cannot unset a key. Connections continue.
// The host is linked only when it has its keys.
func (c call) admit(s subsystem, keys []setting) error {
	if err := c.removeHost(s); err != nil {
		return err
	}
	if err := c.tree.Mkdir(s.host()); err != nil {
		return err
	}
	if err := c.cfg.FS.Protect(s.host()); err != nil {
		return err
	}
	if err := c.write(s.host(), slices.DeleteFunc(slices.Clone(keys), func(k setting) bool { return k.value == "" })...); err != nil {
		return err
	}
	if hasKeys, err := c.has(s.host(), keys...); err != nil {
		return err
	} else if !hasKeys {
		return fmt.Errorf("the kernel did not keep the keys of host %s", s.hostNQN)
	}
	return c.tree.Symlink(s.host(), s.allowed()+s.hostNQN)
}

// removeHost leaves a subsystem without any allowed host.
func (c call) removeHost(s subsystem) error {
	links, err := c.names(s.allowed(), configfs.Link, "")
	if err != nil {
		return err
	}
	for _, name := range links {
		if err := c.tree.Unlink(s.allowed() + name); err != nil {
			return err
		}
	}
	return c.tree.Rmdir(s.host())
}

// checkAuthentication creates a temporary host, because only its attributes reveal CONFIG_NVME_TARGET_AUTH.
func (c call) checkAuthentication() error {
	if c.canAuthenticate.Load() {
		return nil
	}
	return c.withLock(func() error {
		probe := hostsDir + c.cfg.Naming.Base() + ":probe"
		if err := c.tree.MkdirShared(probe); err != nil {
			return err
		}
		found, err := c.names(probe, configfs.Attribute, hostKey)
		if err := errors.Join(err, c.tree.Rmdir(probe)); err != nil {
			return err
		}
		if len(found) == 0 {
			return fault.New(fault.Precondition, "the storage host's kernel lacks NVMe authentication (CONFIG_NVME_TARGET_AUTH): use a newer kernel or iSCSI, or set `nvmeAuthentication: none` on a trusted network")
		}
		c.canAuthenticate.Store(true)
		return nil
	})
}
