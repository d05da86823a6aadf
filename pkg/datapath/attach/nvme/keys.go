package nvme

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
)

// The names of the keys, both as options and as attributes of a controller.
const (
	hostKey       = "dhchap_secret"
	controllerKey = "dhchap_ctrl_secret"
)

// keys holds the keys of DH-HMAC-CHAP by name. They are secret.
type keys map[string]string

func keysFor(c *chap.Credentials) keys {
	if c == nil {
		return nil
	}
	host, target := c.NVMeKeys()
	if target == "" {
		return keys{hostKey: host}
	}
	return keys{hostKey: host, controllerKey: target}
}

// keys returns the keys of the first controller that still exists.
func (all controllers) keys() (k keys, err error) {
	err = os.ErrNotExist
	for _, c := range all {
		if k, err = c.keys(); err == nil {
			return k, nil
		}
	}
	return nil, fmt.Errorf("cannot read the keys of an NVMe controller: %w", err)
}

func (c controller) keys() (keys, error) {
	k := keys{}
	for _, name := range []string{hostKey, controllerKey} {
		if key, err := attribute(c.dir, name); err != nil && !isGone(err) {
			return nil, err
		} else if err == nil && key != "none" {
			k[name] = key
		}
	}
	// The files are absent if the kernel lacks authentication, but also once the controller is deleted.
	return k, c.checkExists()
}

// hide protects the kernel's copies of the keys, which some kernels let every user read.
func (k keys) hide(c controller) (err error) {
	for name := range k {
		err = errors.Join(err, os.Chmod(filepath.Join(c.dir, name), 0o600))
	}
	return err
}
