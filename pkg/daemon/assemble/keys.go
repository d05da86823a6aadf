package assemble

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/config"
)

// MasterKey reads the CHAP master key of a storage host. It returns nil if no pool needs the key,
// or if the key is created later. Call it before hostroot.Enter.
func MasterKey(c config.Config) (chap.Key, error) {
	if !c.NeedsCHAPKey() {
		return nil, nil
	}
	master, err := chap.ReadKey(c.MasterKeyFile)
	if errors.Is(err, fs.ErrNotExist) && (c.Mode == config.All || c.MasterKeySecret != "") {
		return nil, nil // the daemon or the key service creates the master key later
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: create the master key with `tarn key --create`, then print each node's key with `tarn key NODE`", err)
	}
	return master, err
}
