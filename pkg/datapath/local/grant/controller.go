package grant

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/lock"
)

const controllerFile = "controller"

// AnnounceController shows the node service that this machine is a storage host. The announcement lasts until
// the next boot, so that a restart of the controller does not change the readiness of the node.
func (s Store) AnnounceController() error {
	f, err := lock.Open(filepath.Join(s.Dir, controllerFile))
	if err != nil {
		return err
	}
	return f.Close()
}

// HasController reports whether a controller has run on this machine since the boot.
func (s Store) HasController() (bool, error) {
	_, err := os.Stat(filepath.Join(s.Dir, controllerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
