package controller

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kms"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// KeyHolder identifies a dataset that stores a wrapped key.
type KeyHolder struct {
	Volume  string `json:"volume"`
	Dataset string `json:"dataset"`
	UUID    string `json:"uuid"`
	// Deleted is true if the dataset is in the trash, or only remains for its snapshots or clones.
	Deleted bool `json:"deleted"`
}

// KeyEntry is one row of `tarn keys status`.
type KeyEntry struct {
	KeyHolder
	// EncryptionRoot is the same for all volumes that share a key.
	EncryptionRoot string `json:"encryptionRoot"`
	KMS            string `json:"kms"`
	KeyID          string `json:"keyID"`
	Locked         bool   `json:"locked"`
	State          string `json:"state"`

	pool   *pool.Pool
	record *record.Volume
	key    record.Key
	err    error // set if the key record is unreadable
}

// Values of KeyEntry.State.
const (
	// KeyCurrent means that the volume's key is wrapped with the current key of the KMS.
	KeyCurrent = "current"
	// KeyOutdated means that the volume's key is wrapped with an older key of the KMS.
	KeyOutdated = "outdated"
	// KeyRekeying means that a rekey is running or was interrupted.
	KeyRekeying = "rekeying"
	// KeyDamaged means that the record is missing or unreadable.
	KeyDamaged = "damaged"
	// KeyRefused means that the KMS is healthy but no longer unwraps keys with this key id.
	KeyRefused = "refused"
	// KeyUnknown means that the KMS is unhealthy or not configured.
	KeyUnknown = "unknown"
)

// KMSEntry is the state of one KMS in `tarn keys status`.
type KMSEntry struct {
	Name  string `json:"name"`
	KeyID string `json:"keyID"`
	Error string `json:"error,omitempty"`
}

// KeyStatus is the output of `tarn keys status`.
type KeyStatus struct {
	KMS     []KMSEntry `json:"kms"`
	Volumes []KeyEntry `json:"volumes"`
}

// KeyBackup is one entry of `tarn keys export`.
type KeyBackup struct {
	KeyHolder
	// Properties holds the ZFS properties that store the wrapped key.
	Properties map[string]string `json:"properties"`
}

// KMSStatus returns the last known status of each KMS without blocking.
func (s *Service) KMSStatus() []kms.Status {
	var list []kms.Status
	for _, c := range s.cfg.KMS {
		list = append(list, c.Status())
	}
	return list
}

// refreshKMS requests the status of all plugins in parallel.
func (s *Service) refreshKMS(ctx context.Context) []KMSEntry {
	list := make([]KMSEntry, len(s.cfg.KMS))
	var all sync.WaitGroup
	for i, c := range s.cfg.KMS {
		all.Go(func() {
			status, err := c.Refresh(ctx)
			list[i] = KMSEntry{Name: c.Name(), KeyID: status.KeyID}
			if err != nil {
				list[i].Error = err.Error()
			}
		})
	}
	all.Wait()
	return list
}

// KeyStatus returns the state of each KMS and of each wrapped key. It changes nothing. If a
// pool cannot be read, KeyStatus returns an error together with the keys of the other pools.
func (s *Service) KeyStatus(ctx context.Context) (KeyStatus, error) {
	plugins := s.refreshKMS(ctx)
	list, err := s.listKeys(ctx)
	var records []*record.Volume
	for _, e := range list {
		records = append(records, e.record)
	}
	s.probeKeys(ctx, records)
	for i, e := range list {
		list[i].State = s.keyState(e)
	}
	return KeyStatus{KMS: plugins, Volumes: list}, err
}

// ExportKeys returns the wrapped keys of all volumes. It needs no KMS. If a pool or a record
// cannot be read, ExportKeys returns an error together with the other keys.
func (s *Service) ExportKeys(ctx context.Context) ([]KeyBackup, error) {
	list, err := s.listKeys(ctx)
	backups := []KeyBackup{}
	for _, e := range list {
		if e.err != nil {
			err = errors.Join(err, e.err)
			continue
		}
		backups = append(backups, KeyBackup{KeyHolder: e.KeyHolder, Properties: record.KeyProperties(e.record.Dataset)})
	}
	return backups, err
}

// listKeys returns the keys of all readable pools, and the errors of the other pools.
func (s *Service) listKeys(ctx context.Context) ([]KeyEntry, error) {
	all := []KeyEntry{}
	var errs []error
	for _, p := range s.pools.All() {
		list, err := s.poolKeys(ctx, p)
		all, errs = append(all, list...), append(errs, err)
	}
	return all, errors.Join(errs...)
}

// poolKeys lists the volumes and tombstones of a pool that have or need a wrapped key.
func (s *Service) poolKeys(ctx context.Context, p *pool.Pool) ([]KeyEntry, error) {
	return op.Get(ctx, s.pools.Read("list keys", p.Name), func(ctx context.Context) ([]KeyEntry, error) {
		if _, err := p.ReadParent(ctx); err != nil {
			return nil, err
		}
		volumes, err := s.cfg.ZFS.Children(ctx, p.Parent)
		if err != nil {
			return nil, pool.WrapParentError(err, "list pool %q", p.Name)
		}
		tombstones, err := p.ListHidden(ctx, record.TombstoneDir)
		if err != nil {
			return nil, err
		}
		states, err := s.keyStates(ctx, p)
		var list []KeyEntry
		for _, d := range slices.Concat(volumes, tombstones) {
			if e, ok := s.keyEntry(p, d, states[d.Name]); ok {
				list = append(list, e)
			}
		}
		slices.SortStableFunc(list, func(a, b KeyEntry) int { return strings.Compare(a.Volume, b.Volume) })
		return list, err
	})
}

// keyEntry describes the key of a dataset. It returns false if Tarn does not manage that key.
func (s *Service) keyEntry(p *pool.Pool, d zfs.Dataset, state zfs.KeyState) (KeyEntry, bool) {
	id, valid := p.VolumeOf(d.Name)
	r, ours := record.Read(id, d)
	if !valid || !ours || !r.IsEncrypted() {
		return KeyEntry{}, false
	}
	e := KeyEntry{
		KeyHolder:      KeyHolder{Volume: id.String(), Dataset: d.Name, UUID: r.UUID, Deleted: d.Name != p.Dataset(id.Component)},
		EncryptionRoot: state.Root, Locked: state.Root != "" && !state.Loaded, pool: p, record: r,
	}
	e.key, e.err = record.ReadKey(d)
	e.KMS, e.KeyID = e.key.Current.KMS, e.key.Current.KeyID
	e.State = s.keyState(e)
	return e, true
}

// keyState returns the value of e.State, without calling a KMS.
func (s *Service) keyState(e KeyEntry) string {
	switch client := s.cfg.KMS.Find(e.KMS); {
	case e.err != nil:
		return KeyDamaged
	case refusal(e.key, s.cfg.KMS) != nil:
		return KeyRefused
	case e.key.Pending != nil:
		return KeyRekeying
	case client == nil || client.Status().Err != nil:
		return KeyUnknown
	case client.Status().KeyID != e.KeyID:
		return KeyOutdated
	}
	return KeyCurrent
}

// ManagedKey describes the wrapped key of a volume for `tarn check`.
type ManagedKey struct {
	Dataset, KMS string
	// Wrapped is the current key. It is empty during a rekey, when either of two keys can be valid.
	Wrapped kms.Wrapped
	// Needed is true if the daemon keeps the key loaded.
	Needed bool
	// Err is set if the key record is unreadable.
	Err error
}

// ManagedKeys returns the wrapped keys of the given children of a pool's parent dataset.
func ManagedKeys(p record.Layout, datasets []zfs.Dataset) []ManagedKey {
	var list []ManagedKey
	for _, d := range datasets {
		id, valid := p.VolumeOf(d.Name)
		if r, ours := record.Read(id, d); valid && ours && r.IsEncrypted() {
			k, err := record.ReadKey(d)
			key := ManagedKey{Dataset: d.Name, KMS: k.Current.KMS, Needed: r.WantsKey() && d.Name == p.Dataset(id.Component), Err: err}
			if k.Pending == nil {
				key.Wrapped = forKMS(k.Current)
			}
			list = append(list, key)
		}
	}
	return list
}
