package member

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/ha"
	"github.com/tarn-csi/tarn/pkg/machines"
)

// OpenKeys returns a function that reads the keys of a host. In a container, call OpenKeys before the chroot.
func OpenKeys(c config.Config) func() (machines.HostKeys, error) {
	folder := os.DirFS(filepath.Dir(c.KMSKeyFile))
	if c.HostRoot != "" {
		if mounted, err := os.OpenRoot(filepath.Dir(c.KMSKeyFile)); err == nil { // otherwise the path is on the host
			folder = mounted.FS()
		}
	}
	return func() (k machines.HostKeys, err error) {
		if k.KMS = c.KMS; len(c.KMS) > 0 {
			k.KMSKeys, err = unlessMissing(fs.ReadFile(folder, filepath.Base(c.KMSKeyFile)))
		}
		if h, _ := c.Hosts.Find(c.HostName); err == nil && h.Failover.IsSet() {
			k.PairKey, err = unlessMissing(os.ReadFile(ha.KeyFile))
		}
		return k, err
	}
}

func unlessMissing(data []byte, err error) ([]byte, error) {
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}
