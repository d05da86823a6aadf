package hasetup

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

const (
	clusterKeyFile = ha.KeyFile
	// newClusterFile exists on the first host from the creation of that key until its setup has ended.
	// It shows that the other host cannot have a copy of the pool.
	newClusterFile = "/etc/tarn/ha.new"
	// clusterKeyBytes is the default of corosync-keygen(8).
	clusterKeyBytes = 256
)

// keySteps returns the steps that create the missing keys. Only the first host of a new cluster
// creates keys, because both hosts need the same. It also sets Secret.
func (s *setup) keySteps(ctx context.Context) ([]step, error) {
	clusterKey, err := readIfExists(s.path(clusterKeyFile))
	if err != nil {
		return nil, err
	}
	var steps []step
	var missing []string
	add := func(file, text string, create func() error) {
		if !s.exists(file) {
			missing = append(missing, file)
			steps = append(steps, step{text, func(context.Context) error { return create() }})
		}
	}
	if clusterKey == "" {
		key := make([]byte, clusterKeyBytes)
		if _, err := rand.Read(key); err != nil {
			return nil, err
		}
		clusterKey = string(key)
	}
	add(clusterKeyFile, "Create corosync's key "+clusterKeyFile+".", func() error {
		if err := s.write(newClusterFile, "", 0o600); err != nil {
			return err
		}
		return errors.Join(atomicfile.MkdirAll(filepath.Dir(s.path(clusterKeyFile)), 0o755), atomicfile.Create(s.path(clusterKeyFile), []byte(clusterKey), 0o400))
	})
	add(s.cfg.MasterKeyFile, "Create the master key "+s.cfg.MasterKeyFile+". Back up this file.", func() error {
		_, err := chap.CreateKey(s.path(s.cfg.MasterKeyFile))
		return err
	})
	mac := hmac.New(sha256.New, []byte(clusterKey))
	mac.Write([]byte("drbd"))
	s.Secret = hex.EncodeToString(mac.Sum(nil)[:24]) // DRBD takes up to 63 characters

	switch {
	case len(missing) == 0:
		return nil, nil
	case s.SharedDisks && slices.Contains(missing, s.cfg.MasterKeyFile) && s.isFirst():
		return nil, fmt.Errorf("the master key %s is missing: copy the key that the pool's volumes use, or run `tarn key --create` for a new pool", s.cfg.MasterKeyFile)
	// Tarn also runs on the second host of shared disks that were moved by hand so far.
	case !s.isFirst() || s.isMember() || !s.SharedDisks && s.answers(ctx, net.JoinHostPort(s.Peer.Address, strconv.Itoa(config.DefaultDirectoryPort))):
		return nil, fmt.Errorf("both hosts need the same keys, and these are missing here: %s: on %s, run `%s`", strings.Join(missing, ", "), s.keySource(s.Peer), copyCommand(s.Self))
	}
	return steps, nil
}

// keySource names the machine that runs copyCommand, if a host has the keys.
func (s *setup) keySource(owner ha.Host) string {
	if s.cfg.SharedSettings != "" {
		return "a holder of the CA"
	}
	return owner.Name
}

// copyCommand returns the shell command that sends the keys to a host.
func copyCommand(to ha.Host) string {
	return fmt.Sprintf("tarn machines invite %s | ssh %[1]s tarn join", to.Name)
}
