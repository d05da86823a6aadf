package daemon

import (
	"context"
	"errors"
	"io/fs"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/kube/keyservice"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// keys are the CHAP keys of this process.
type keys struct {
	master, node chap.Key
	// fetcher is nil unless the node gets its key from the controller.
	fetcher *keyservice.Fetcher
	// zone is nil unless the node gets its zone from the key service.
	zone func(context.Context) (string, error)
}

// readKeys reads the CHAP keys for the configured mode. Call it before hostroot.Enter,
// because the key files are mounted in the container. A missing node key is not an error,
// because only pools with derived CHAP passwords need that key.
func readKeys(c config.Config) (keys, error) {
	var k keys
	var err error
	switch {
	case c.Mode == config.Node:
		k.node, err = chap.ReadKey(c.NodeKeyFile)
		if errors.Is(err, fs.ErrNotExist) {
			return k, nil
		}
	case c.Mode == config.Router && c.UsesCredentials():
		k.master, err = chap.ReadKey(c.MasterKeyFile)
		if errors.Is(err, fs.ErrNotExist) {
			return k, nil // the key is in a Secret, or no pool needs it
		}
	default:
		k.master, err = assemble.MasterKey(c)
	}
	return k, err
}

// ensureKeys creates the master key if it is missing, and derives the node key. It does
// nothing unless the mode is "all", in which this process is both controller and node. With
// separate nodes, a new master key would invalidate the keys that those nodes already have.
func (k *keys) ensureKeys(c config.Config) error {
	if c.Mode != config.All || !c.NeedsCHAPKey() {
		return nil
	}
	var err error
	if k.master == nil {
		if k.master, err = chap.CreateKey(c.MasterKeyFile); err != nil {
			return err
		}
	}
	name, err := volume.NodeName(c.NodeName)
	if err != nil {
		return err
	}
	k.node = chap.NodeKey(k.master, name)
	return nil
}
