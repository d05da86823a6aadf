package controller

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// managedKey is the CHAP master key of a service with Config.ManagedKey.
type managedKey struct {
	mu  sync.Mutex
	key chap.Key
	// verdicts stores, by pool name, the result of comparing the key with the pool's recorded
	// fingerprint. A nil error means that they match. A pool has no entry until it is compared.
	verdicts map[string]error
}

func (m *managedKey) get(pool string) (key chap.Key, compared bool, verdict error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	verdict, compared = m.verdicts[pool]
	return m.key, compared, verdict
}

// SetMasterKey gives the key to a service with Config.ManagedKey. Call it at most once. Run
// then starts a reconcile, which compares the key with each pool's fingerprint.
func (s *Service) SetMasterKey(key chap.Key) {
	s.managed.mu.Lock()
	defer s.managed.mu.Unlock()
	s.managed.key, s.managed.verdicts = key, map[string]error{}
}

// MasterKey returns the CHAP master key, or nil if the service has no key yet.
func (s *Service) MasterKey() chap.Key {
	if key, _, _ := s.managed.get(""); key != nil {
		return key
	}
	return s.cfg.MasterKey
}

// MasterKeyError returns the reasons why pools do not accept the key of SetMasterKey.
func (s *Service) MasterKeyError() error {
	var errs []error
	for _, name := range s.pools.Names() {
		_, _, verdict := s.managed.get(name)
		errs = append(errs, verdict)
	}
	return errors.Join(errs...)
}

func (s *Service) derivesPasswords(p *pool.Pool) bool {
	return p.CHAP == chap.Derived && s.cfg.Exporters[volume.ISCSI] != nil
}

// masterKey returns the key from which a pool's passwords are derived.
func (s *Service) masterKey(p *pool.Pool) (chap.Key, error) {
	if !s.cfg.ManagedKey || !s.derivesPasswords(p) {
		return s.cfg.MasterKey, nil
	}
	key, compared, verdict := s.managed.get(p.Name)
	if !compared {
		return nil, fault.New(fault.Unavailable, "the controller has no CHAP master key yet: see the events of its pod")
	}
	return key, verdict
}

// admitMasterKey compares the master key with the fingerprint of a pool that is being opened,
// and stores the result. If the pool rejects the key, only iSCSI is affected, and the pool's
// existing targets stay unchanged.
func (s *Service) admitMasterKey(ctx context.Context, p *pool.Pool, parent zfs.Dataset) {
	key, compared, verdict := s.managed.get(p.Name)
	if key == nil || !s.derivesPasswords(p) || compared && verdict == nil {
		return
	}
	verdict = s.recordFingerprint(ctx, p, parent, key.Fingerprint())
	s.managed.mu.Lock()
	defer s.managed.mu.Unlock()
	s.managed.verdicts[p.Name] = verdict
}

// recordFingerprint stores the master key's fingerprint on the parent dataset. It replaces a
// different fingerprint only if no iSCSI volume is published. To rotate the key, an
// administrator therefore first unpublishes these volumes.
func (s *Service) recordFingerprint(ctx context.Context, p *pool.Pool, parent zfs.Dataset, fingerprint string) error {
	old, recorded := record.ReadFingerprint(parent)
	if old == fingerprint {
		return nil
	}
	if recorded {
		used, err := s.publishesISCSI(ctx, p)
		if err != nil {
			return err
		}
		if used {
			return fault.New(fault.Precondition, "the iSCSI volumes of pool %q are in use with another master key: restore that key and restart the controller, or stop the pods that use them", p.Name)
		}
	}
	if err := s.cfg.ZFS.Set(ctx, p.Parent, record.FingerprintSetting(fingerprint)); err != nil {
		return pool.WrapError(err, "record the master key's fingerprint on %s", p.Parent)
	}
	return nil
}

// publishesISCSI reports whether the pool has a published zvol. A zvol with invalid properties
// counts as published, because its publications are unknown.
func (s *Service) publishesISCSI(ctx context.Context, p *pool.Pool) (bool, error) {
	records, err := p.ListVolumes(ctx)
	return slices.ContainsFunc(records, func(r *record.Volume) bool {
		return r.Dataset.Type() != zfs.Filesystem && (r.Err != nil || len(r.Publications) > 0)
	}), err
}

// EarlierKeyUser returns the name of a pool that has already used a master key. It returns ""
// if there is no such pool, so that a new key can safely be generated. It fails if a pool
// cannot be read, because that pool might record a fingerprint.
func (s *Service) EarlierKeyUser(ctx context.Context) (string, error) {
	var unreadable error
	for _, p := range s.pools.All() {
		if !s.derivesPasswords(p) {
			continue
		}
		used, err := op.Get(ctx, s.pools.Read("read fingerprint", p.Name), func(ctx context.Context) (bool, error) {
			parent, err := p.ReadParent(ctx)
			if _, recorded := record.ReadFingerprint(parent); recorded || err != nil {
				return recorded, err
			}
			return s.publishesISCSI(ctx, p) // older versions recorded no fingerprint
		})
		if err != nil {
			unreadable = err
		} else if used {
			return p.Name, nil
		}
	}
	return "", unreadable
}
