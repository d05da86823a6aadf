package keybundle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/kube/keyservice"
)

// Options are the arguments of a restore.
type Options struct {
	// From selects the saved keys of a host with another name.
	From string
	// HoldCA gives the CA to a machine that has joined by token.
	HoldCA bool
	// Secrets names the Secrets that controller pods mount. Its keys are "kms" and "backup/TARGET".
	Secrets map[string]string
}

// Restore adds the saved keys that this machine or its cluster lacks. It replaces nothing but a CA that no
// machine has joined by token. A key that cannot be restored does not stop the others.
func (m Machine) Restore(ctx context.Context, b Bundle, o Options) error {
	if hostroot.IsInContainer(m.cfg.HostRoot) && !m.isPod() {
		return errors.New("this container has no lasting place for keys: run the command on the host, or set masterKeySecret")
	}
	hosts, err := m.selectHosts(b, o.From)
	if err != nil {
		return err
	}
	m.printf("the keys were saved at %s", b.Time.Format(time.RFC3339))
	for _, text := range b.Missing {
		m.printf("warning: not saved: %s", text)
	}
	err = m.restoreMaster(ctx, b.MasterKey)
	for _, h := range hosts {
		m.compareInstallations(h.Targets)
		if !m.isPod() {
			err = errors.Join(err, m.restoreFiles(ctx, h))
		}
	}
	if m.isPod() {
		err = errors.Join(err, m.restoreSecrets(ctx, hosts, o.Secrets))
	}
	// The CA comes last, because a router cannot reach the controllers for a while afterwards.
	if err = errors.Join(err, m.restoreCA(ctx, b.Authority, o.HoldCA)); err != nil {
		return fmt.Errorf("some keys are not restored: keep the file, and repeat the command after you have corrected this:\n%w", err)
	}
	m.recordSave(ctx, b, true)
	return nil
}

// compareInstallations only warns, because a trial cluster has another name on purpose. A router has no
// targets, so it can only show the names.
func (m Machine) compareInstallations(saved []machines.Target) {
	own := m.cfg.Backup.Installations()
	for _, t := range saved {
		switch {
		case t.Installation == "" || t.Installation == own[t.Name]:
		case m.cfg.Mode == config.Router:
			m.printf("the saved backup target %s has `installation: %s`, which your hosts need too", t.Name, t.Installation)
		default:
			m.printf("warning: the saved backup target %s has `installation: %s`: a host that replaces the saved one needs that setting to find its backups", t.Name, t.Installation)
		}
	}
}

// hostIDs returns the hosts whose keys this machine can store. All controller pods share their Secrets.
func (m Machine) hostIDs() (ids []string) {
	for _, h := range m.cfg.Hosts {
		if h.InCluster && m.isPod() {
			ids = append(ids, h.ID())
		}
	}
	if ids == nil && m.cfg.HasPools() {
		return []string{m.id()}
	}
	return ids
}

func (m Machine) selectHosts(b Bundle, from string) (selected []machines.Secrets, _ error) {
	own, saved := m.hostIDs(), slices.Sorted(maps.Keys(b.Hosts))
	hasOneSavedHost, canStoreKeys := len(saved) == 1, own != nil
	switch {
	case from != "" && !slices.Contains(saved, from):
		return nil, fmt.Errorf("--from is %q: use one of %q", from, saved)
	case from != "":
		own = []string{from}
	case hasOneSavedHost && canStoreKeys && (saved[0] == "" || own[0] == ""):
		own = saved // one side has no list of hosts, and so no names
	}
	for _, id := range saved {
		if h := b.Hosts[id]; slices.Contains(own, id) {
			selected = append(selected, h)
		} else if h.KMSKeys != nil || h.Targets != nil || h.PairKey != nil {
			m.printf("skipped the keys of the host %q: if it has lost them, run the command there, or pass --from on its successor", id)
		}
	}
	return selected, nil
}

func (m Machine) restoreMaster(ctx context.Context, text string) error {
	if text == "" {
		return nil
	}
	read, place := m.masterKey, m.cfg.MasterKeyFile
	if m.isPod() { // the mount of a deleted Secret lasts for a while
		read, place = m.masterInSecret, "the Secret "+m.cfg.MasterKeySecret
	}
	saved, parseErr := chap.ParseKey(text)
	switch present, err := read(ctx); {
	case err != nil || parseErr != nil:
		return fmt.Errorf("cannot restore %s: %w", place, errors.Join(err, parseErr))
	case present == nil && m.cluster != nil:
		return m.createSecret(ctx, m.cfg.MasterKeySecret, map[string][]byte{keyservice.SecretEntry: []byte(text + "\n")})
	case present == nil:
		return m.createFile(place, []byte(text+"\n"))
	case bytes.Equal(present, saved):
		m.printf(unchanged, place)
	case m.isOnlyController():
		// The only controller creates a key only if no pool has used an earlier one.
		m.printf("warning: kept another master key in %s; you need the saved one only if `tarn check` refuses this one", place)
	default:
		return fmt.Errorf("%s has another master key: if the saved one is right, copy and delete the present one, repeat the command, and restart Tarn", place)
	}
	return nil
}

func (m Machine) canHoldCA() bool { return len(m.cfg.Hosts) > 0 && m.cfg.KeyService.Dir == "" }

// holdsCA reports whether this machine has the CA, or has the list and so should have it.
func (m Machine) holdsCA() bool {
	_, err := os.Stat(machines.AuthorityFile(m.cfg))
	return m.canHoldCA() && (m.cfg.Origin.ListsHosts || !errors.Is(err, os.ErrNotExist))
}

func (m Machine) restoreCA(ctx context.Context, saved []byte, isRequested bool) error {
	switch {
	case isRequested && (saved == nil || !m.canHoldCA()):
		return errors.New("--hold-ca needs keys that were saved on a holder, and a machine that has joined by token")
	case saved == nil:
		return nil
	case !isRequested && !m.holdsCA():
		m.printf("skipped the CA: restore it in a router's pod or on the first host, or pass --hold-ca on a host that has joined")
		return nil
	}
	_, err := api.CallHolder(ctx, m.cfg, api.RestoreCA, saved)
	if errors.Is(err, admin.ErrNotRunning) && m.cfg.CASecret == "" {
		err = m.restoreCAFile(ctx, saved)
	}
	if err != nil {
		return fmt.Errorf("cannot restore the CA: %w", err)
	}
	m.printf("restored the CA: check the hosts with `tarn machines list`")
	removed, err := authority.RemovedIn(saved)
	if len(removed) > 0 {
		m.printf("warning: the saved keys lock out %s: if you have allowed one of them since, and the list shows it as removed, repeat `tarn machines allow`", strings.Join(removed, ", "))
	}
	return err
}

func (m Machine) restoreCAFile(ctx context.Context, saved []byte) error {
	holder, err := m.stoppedHolder()
	if err != nil {
		return err
	}
	return holder.Restore(ctx, saved)
}

// stoppedHolder returns the service of a daemon that is not running.
func (m Machine) stoppedHolder() (*authority.Service, error) {
	id, err := member.Open(m.cfg, &certs.Source{})
	if err != nil {
		return nil, err
	}
	cfg, err := authority.ConfigOf(m.cfg, id, quiet.Logger())
	return authority.New(cfg), err
}

// isOnlyController reports whether the machine is a pod that serves all pools of its installation.
func (m Machine) isOnlyController() bool {
	if !m.isPod() {
		return false
	}
	hasFixedPools := m.cfg.HasPools() && !m.cfg.HasMovablePools()
	hasOneHostInCluster := len(m.cfg.Hosts) == 1 && m.cfg.Hosts[0].InCluster
	return hasFixedPools || hasOneHostInCluster
}
