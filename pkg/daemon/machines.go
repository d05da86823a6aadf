package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/store"
	"github.com/tarn-csi/tarn/pkg/kube/keyservice"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ErrSettingsChanged is the result of Run if the caller must start the daemon again, with the new configuration.
var ErrSettingsChanged = errors.New("the shared settings have changed")

// nodeKeysSecret is the variable in which the chart passes its value chap.nodeKeysSecret to a router.
const nodeKeysSecret = "NODE_KEYS_SECRET"

// membership is this machine's part in a list of hosts. Without the list, only keys can be set.
type membership struct {
	name     string
	settings *member.Settings
	// keys is set on a storage host.
	keys func() (machines.Secrets, error)
	// enroller is set in the pods of nodes and controllers, and holder on the other hosts and routers.
	enroller *keyservice.Enroller
	holder   *authority.Service
}

// openMembership must be called before hostroot.Enter. id can be nil.
func openMembership(c config.Config, id *member.Identity, k8s *cluster, restart func(), log logrus.FieldLogger) (m membership, err error) {
	if c.HasPools() {
		m.keys = member.OpenKeys(c, ha.KeyFile)
	}
	if id == nil {
		return m, nil
	}
	if m.name = c.HostName; c.Mode == config.Node {
		m.name = c.NodeName
	}
	if m.name, err = volume.NodeName(m.name); err != nil {
		return m, err
	}
	m.settings = &member.Settings{Identity: id, Running: c, Restart: restart}
	var holder authority.Config
	if c.Mode != config.Node {
		if holder, err = authority.ConfigOf(c, id, log); err != nil {
			return m, err
		}
	}
	switch {
	case c.KeyService.Dir != "":
		m.enroller, err = newEnroller(c, m.name, id, log)
	case id.CA() == nil && !holder.MayCreate:
		err = fault.New(fault.Precondition, "%s has not joined: remove any hosts from its configuration, and run `tarn join` with a token from `tarn machines invite`", m.name)
	case c.Mode != config.Node:
		m.holder, err = newHolder(c, holder, k8s)
	}
	return m, err
}

func newEnroller(c config.Config, name string, id *member.Identity, log logrus.FieldLogger) (*keyservice.Enroller, error) {
	dir, err := os.OpenRoot(c.KeyService.Dir)
	if err != nil {
		return nil, fmt.Errorf("cannot open --key-service-dir: %w", err)
	}
	return &keyservice.Enroller{Dir: dir.FS(), Role: c.Role(), Node: name, Log: log, Enroll: id.EnrollJSON}, nil
}

func newHolder(c config.Config, cfg authority.Config, k8s *cluster) (*authority.Service, error) {
	if c.CASecret != "" {
		if k8s == nil || c.MasterKeySecret == "" {
			return nil, fault.New(fault.Precondition, "caSecret needs masterKeySecret and the Kubernetes API: mount the pod's service account, or set --kubeconfig")
		}
		cfg.CA = store.Secret{API: k8s.client, Name: c.CASecret, Entry: filepath.Base(machines.AuthorityFile(c))}
		cfg.MasterKey = store.Secret{API: k8s.client, Name: c.MasterKeySecret, Entry: keyservice.SecretEntry}
		if name := os.Getenv(nodeKeysSecret); name != "" {
			cfg.NodeKeys = store.Secret{API: k8s.client, Name: name}
		}
	}
	// The holder's socket would otherwise create this directory, with a wider mode.
	if err := atomicfile.MkdirAll(filepath.Join(c.HostRoot, c.StateDir), 0o700); err != nil {
		return nil, fmt.Errorf("cannot create stateDir: %w", err)
	}
	return authority.New(cfg), nil
}

// startMembership starts the loops that keep this machine and the others current.
func (d *daemon) startMembership(background context.Context, hosted *hostDirectory) {
	m := d.member
	if m.enroller != nil {
		d.work.Go(func() error { m.enroller.Run(background); return nil })
	}
	if m.holder != nil {
		d.work.Go(func() error { m.holder.Run(background); return nil })
		d.work.Go(func() error { d.serveHolder(background); return nil })
	}
	switch {
	case m.settings == nil:
	case hosted != nil:
		hosted.server.Roster = func() any { return m.settings.Identity.Roster() }
		d.work.Go(func() error { d.memberHost().Run(background); return nil })
	case d.cfg.SharedSettings != "":
		d.work.Go(func() error { m.settings.Poll(background, d.log); return nil })
	}
}

func (d *daemon) memberHost() member.Host {
	return member.Host{Settings: d.member.settings, Publisher: d.volumes.Publisher(), Keys: d.ownKeys, Log: d.log}
}
