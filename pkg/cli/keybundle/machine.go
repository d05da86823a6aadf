package keybundle

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/kube/keyservice"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

// Machine is the host or pod on which a command runs.
type Machine struct {
	cfg config.Config
	// cluster is nil unless the master key is in a Secret.
	cluster *kube.Client
	printf  func(format string, args ...any)
	// pairKeyFile is ha.KeyFile outside tests.
	pairKeyFile string
}

// Open returns the machine with a configuration. report gets each line for the user, and never a secret.
func Open(c config.Config, report func(...any)) (Machine, error) {
	m := Machine{cfg: c, pairKeyFile: ha.KeyFile, printf: func(format string, args ...any) { report(fmt.Sprintf(format, args...)) }}
	if c.Mode == config.Node {
		return m, errors.New("a node has no keys for a recovery: run the command on a router or a storage host")
	}
	if c.MasterKeySecret == "" {
		return m, nil
	}
	var err error
	if m.cluster, err = kube.Open(c.Kubeconfig); m.cluster == nil {
		return m, errors.Join(err, fmt.Errorf("cannot reach the Secret %s: mount the pod's service account, or set --kubeconfig", c.MasterKeySecret))
	}
	return m, nil
}

func (m Machine) isPod() bool {
	return m.cluster != nil && (m.cfg.Mode == config.Router || hostroot.IsInContainer(m.cfg.HostRoot))
}

// leavesSecretsToRouters reports whether this is the pod of a listed host, whose account can create no Secret.
func (m Machine) leavesSecretsToRouters() bool {
	return len(m.cfg.Hosts) > 0 && m.cfg.KeyService.Dir != ""
}

// id returns the key of a storage host in Bundle.Hosts.
func (m Machine) id() string {
	if h, isListed := m.cfg.Hosts.Find(m.cfg.HostName); isListed {
		return h.ID()
	}
	return ""
}

// masterKey returns the key that the daemon would load, or nil.
func (m Machine) masterKey(ctx context.Context) (chap.Key, error) {
	if key, err := chap.ReadKey(m.cfg.MasterKeyFile); !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	return m.masterInSecret(ctx)
}

func (m Machine) masterInSecret(ctx context.Context) (chap.Key, error) {
	if m.cluster == nil {
		return nil, nil
	}
	data, err := m.cluster.ReadSecret(ctx, m.cfg.MasterKeySecret)
	if kube.StatusCode(err) == http.StatusNotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return chap.ParseKey(string(data[keyservice.SecretEntry]))
}

// ownSecrets does not call the daemon, because a controller shares its sockets with the sidecars.
func (m Machine) ownSecrets() (machines.Secrets, error) {
	c := m.cfg
	c.StateDir, c.KMSKeyFile, c.Backup.Targets = filepath.Join(c.HostRoot, c.StateDir), m.locate(c.KMSKeyFile), slices.Clone(c.Backup.Targets)
	for i, t := range c.Backup.Targets {
		c.Backup.Targets[i].Secrets = m.locate(t.Secrets)
	}
	return member.OpenKeys(c, m.pairKeyFile)()
}

// locate returns the host's file for a path that the container lacks.
func (m Machine) locate(path string) string {
	if _, err := os.Stat(path); err != nil {
		return filepath.Join(m.cfg.HostRoot, path)
	}
	return path
}
