package publish

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// masterKey is the CHAP master key of a Publisher.
type masterKey struct {
	mu  sync.Mutex
	key chap.Key
	// verdicts stores, by pool name, the result of comparing the key with the pool's recorded
	// fingerprint. A nil error means that they match. A pool has no entry until it is compared.
	verdicts map[string]error
	logOnce  op.LogOnce
}

func (m *masterKey) get(poolName string) (key chap.Key, compared bool, verdict error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	verdict, compared = m.verdicts[poolName]
	return m.key, compared, verdict
}

// SetMasterKey supplies the master key that Config.ManagedKey has announced. Call it at most once.
// A pool uses the key only after a reconcile has compared it with the pool's fingerprint. The
// reconcile loop detects the new key and starts that reconcile.
func (pb *Publisher) SetMasterKey(key chap.Key) {
	pb.master.mu.Lock()
	defer pb.master.mu.Unlock()
	pb.master.key, pb.master.verdicts = key, map[string]error{}
}

// MasterKey returns the CHAP master key, or nil if no key has arrived yet.
func (pb *Publisher) MasterKey() chap.Key {
	key, _, _ := pb.master.get("")
	return key
}

// MasterKeyError returns an error for each pool that has rejected the master key. It
// returns nil before the first comparison.
func (pb *Publisher) MasterKeyError() error {
	var errs []error
	for _, name := range pb.pools.Names() {
		_, _, verdict := pb.master.get(name)
		errs = append(errs, verdict)
	}
	return errors.Join(errs...)
}

// RequireMasterKey returns an error if a pool needs a master key, and none is configured or expected.
func (pb *Publisher) RequireMasterKey() error {
	for _, p := range pb.pools.All() {
		if pb.derivesPasswords(p) && pb.cfg.MasterKey == nil && !pb.cfg.ManagedKey {
			return fault.New(fault.Invalid, "pool %q uses derived CHAP passwords, but no master key is configured", p.Name)
		}
	}
	return nil
}

func (pb *Publisher) derivesPasswords(p *pool.Pool) bool {
	return p.CHAP == volume.CHAPDerived && pb.UsesCredentials()
}

// MasterKeyOf returns the key from which a pool's passwords are derived.
func (pb *Publisher) MasterKeyOf(p *pool.Pool) (chap.Key, error) {
	if !pb.derivesPasswords(p) {
		return pb.cfg.MasterKey, nil
	}
	key, compared, verdict := pb.master.get(p.Name)
	if !compared && pb.cfg.ManagedKey {
		return nil, fault.New(fault.Unavailable, "the controller has no CHAP master key yet: see the events of its pod")
	}
	return key, verdict
}

// AdmitMasterKey compares the master key with the fingerprint of a pool that is being opened, and
// stores the result. If the pool rejects the key, only protocols with credentials are affected, and
// the pool's existing exports stay unchanged.
func (pb *Publisher) AdmitMasterKey(ctx context.Context, p *pool.Pool, parent zfs.Dataset) {
	key := pb.MasterKey()
	if key == nil || !pb.derivesPasswords(p) {
		return
	}
	verdict := pb.checkFingerprint(ctx, p, parent, key.Fingerprint())
	if verdict == nil {
		verdict = pb.recordFingerprint(ctx, p, parent, key.Fingerprint())
	}
	pb.master.mu.Lock()
	defer pb.master.mu.Unlock()
	pb.master.verdicts[p.Name] = verdict
}

// checkFingerprint accepts another fingerprint than the recorded one only if no disk is published.
// To rotate the key, an administrator therefore first unpublishes these volumes.
func (pb *Publisher) checkFingerprint(ctx context.Context, p *pool.Pool, parent zfs.Dataset, fingerprint string) error {
	read := record.ReadKeyFileFingerprint
	if pb.cfg.ManagedKey {
		read = record.ReadFingerprint
	}
	if old, recorded := read(parent); !recorded || old == fingerprint {
		return nil
	}
	if used, err := pb.publishesDisk(ctx, p); err != nil || !used {
		return err
	}
	return fault.New(fault.Precondition, "the iSCSI or NVMe volumes of pool %q are in use with another master key: restore that key and restart the controller, or stop the pods that use them", p.Name)
}

// adviseOnSharedDisk adds the remedy if a refused key has failed an unpublish. That call needs the passwords of
// the disk's other nodes, so the last pods can stop without ending any publication.
func (pb *Publisher) adviseOnSharedDisk(p *pool.Pool, err error) error {
	if _, _, verdict := pb.master.get(p.Name); verdict == nil || !errors.Is(err, verdict) {
		return err
	}
	property := volume.PropKeyFile
	if pb.cfg.ManagedKey {
		property = volume.PropMasterKey
	}
	return fmt.Errorf("%w; this disk is on several nodes, so once those pods have stopped, also run `zfs inherit %s %s`", err, property, p.Parent)
}

// recordFingerprint stores the master key's fingerprint on the parent dataset. It updates both properties,
// because the pool can move between hosts with a Secret and hosts with a key file.
//
// It fails only if the fingerprint of a Secret is missing, which EarlierKeyUser relies on. Any other
// failure is logged and retried, so that a full pool still serves its disks.
func (pb *Publisher) recordFingerprint(ctx context.Context, p *pool.Pool, parent zfs.Dataset, fingerprint string) error {
	var changes []zfs.Setting
	if old, _ := record.ReadKeyFileFingerprint(parent); old != fingerprint {
		changes = append(changes, record.KeyFileSetting(fingerprint))
	}
	old, recorded := record.ReadFingerprint(parent)
	isRequired := pb.cfg.ManagedKey && old != fingerprint
	isOutdated := recorded && old != fingerprint
	if isRequired || isOutdated {
		changes = append(changes, record.FingerprintSetting(fingerprint))
	}
	if changes == nil {
		return nil
	}
	err := pool.WrapError(pb.cfg.ZFS.SetAll(ctx, p.Parent, changes), "record the master key's fingerprint on %s", p.Parent)
	if isRequired {
		return err
	}
	if pb.master.logOnce.IsNewError(p.Name, err) {
		pb.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot record the master key's fingerprint, will retry")
	}
	return nil
}

// publishesDisk reports whether the pool has a published zvol. A zvol with invalid properties
// counts as published, because its publications are unknown.
func (pb *Publisher) publishesDisk(ctx context.Context, p *pool.Pool) (bool, error) {
	records, err := p.ListVolumes(ctx)
	return slices.ContainsFunc(records, func(r *record.Volume) bool {
		return r.Dataset.Type() != zfs.Filesystem && (r.Err != nil || len(r.NetworkNodes()) > 0)
	}), err
}

// EarlierKeyUser returns the name of a pool that has already used a master key. It returns ""
// if there is no such pool, so that a new key can safely be generated. It fails if a pool
// cannot be read, because that pool might record a fingerprint.
func (pb *Publisher) EarlierKeyUser(ctx context.Context) (string, error) {
	var unreadable error
	for _, p := range pb.pools.All() {
		if !pb.derivesPasswords(p) {
			continue
		}
		used, err := op.Get(ctx, pb.pools.Read("read fingerprint", p.Name), func(ctx context.Context) (bool, error) {
			parent, err := p.ReadParent(ctx)
			if _, recorded := record.ReadFingerprint(parent); recorded || err != nil {
				return recorded, err
			}
			return pb.publishesDisk(ctx, p) // older versions recorded no fingerprint
		})
		if err != nil {
			unreadable = err
		} else if used {
			return p.Name, nil
		}
	}
	return "", unreadable
}
