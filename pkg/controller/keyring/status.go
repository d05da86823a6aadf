package keyring

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// KeyedDataset identifies a dataset that stores a wrapped key.
type KeyedDataset struct {
	Volume  string `json:"volume"`
	Dataset string `json:"dataset"`
	UUID    string `json:"uuid"`
	// Deleted is true if the dataset is in the trash, or only remains for its snapshots or clones.
	Deleted bool `json:"deleted"`
}

// Entry is one row of `tarn keys status`.
type Entry struct {
	KeyedDataset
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

// Values of Entry.State.
const (
	// Current means that the volume's key is wrapped with the current key of the KMS.
	Current = "current"
	// Outdated means that the volume's key is wrapped with an older key of the KMS.
	Outdated = "outdated"
	// Rekeying means that a rekey is running or was interrupted.
	Rekeying = "rekeying"
	// Damaged means that the record is missing or unreadable.
	Damaged = "damaged"
	// Refused means that the KMS is healthy but no longer unwraps keys with this key ID.
	Refused = "refused"
	// Unknown means that the KMS is unhealthy or not configured.
	Unknown = "unknown"
)

// KMSEntry is the state of one KMS in `tarn keys status`.
type KMSEntry struct {
	Name  string `json:"name"`
	KeyID string `json:"keyID"`
	Error string `json:"error,omitempty"`
}

// Status is the output of `tarn keys status`.
type Status struct {
	KMS     []KMSEntry `json:"kms"`
	Volumes []Entry    `json:"volumes"`
}

// Backup is one entry of `tarn keys export`.
type Backup struct {
	KeyedDataset
	// Properties holds the ZFS properties that store the wrapped key.
	Properties map[string]string `json:"properties"`
}

// KMSStatus returns the last known status of each KMS without blocking.
func (kr *Keyring) KMSStatus() []kms.Status {
	var list []kms.Status
	for _, c := range kr.cfg.KMS {
		list = append(list, c.Status())
	}
	return list
}

// RefreshKMS requests the status of all plugins in parallel.
func (kr *Keyring) RefreshKMS(ctx context.Context) []KMSEntry {
	list := make([]KMSEntry, len(kr.cfg.KMS))
	var all sync.WaitGroup
	for i, c := range kr.cfg.KMS {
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

// Status returns the state of each KMS and of each wrapped key. It changes nothing. If a
// pool cannot be read, Status returns an error together with the keys of the other pools.
func (kr *Keyring) Status(ctx context.Context) (Status, error) {
	plugins := kr.RefreshKMS(ctx)
	list, err := kr.listKeys(ctx)
	var records []*record.Volume
	for _, e := range list {
		records = append(records, e.record)
	}
	kr.Probe(ctx, records)
	for i, e := range list {
		list[i].State = kr.keyState(e)
	}
	return Status{KMS: plugins, Volumes: list}, err
}

// Export returns the wrapped keys of all volumes. It needs no KMS. If a pool or a record
// cannot be read, Export returns an error together with the other keys.
func (kr *Keyring) Export(ctx context.Context) ([]Backup, error) {
	list, err := kr.listKeys(ctx)
	backups := []Backup{}
	for _, e := range list {
		if e.err != nil {
			err = errors.Join(err, e.err)
			continue
		}
		backups = append(backups, Backup{KeyedDataset: e.KeyedDataset, Properties: record.KeyProperties(e.record.Dataset)})
	}
	return backups, err
}

// listKeys returns the keys of all readable pools, and the errors of the other pools.
func (kr *Keyring) listKeys(ctx context.Context) ([]Entry, error) {
	all := []Entry{}
	var errs []error
	for _, p := range kr.pools.All() {
		list, err := kr.poolKeys(ctx, p)
		all, errs = append(all, list...), append(errs, err)
	}
	return all, errors.Join(errs...)
}

// poolKeys lists the volumes and tombstones of a pool that have or need a wrapped key.
func (kr *Keyring) poolKeys(ctx context.Context, p *pool.Pool) ([]Entry, error) {
	return op.Get(ctx, kr.pools.Read("list keys", p.Name), func(ctx context.Context) ([]Entry, error) {
		if _, err := p.ReadParent(ctx); err != nil {
			return nil, err
		}
		volumes, err := kr.cfg.ZFS.Children(ctx, p.Parent)
		if err != nil {
			return nil, pool.WrapParentError(p, err, "list pool %q", p.Name)
		}
		tombstones, err := p.ListHidden(ctx, record.TombstoneDir)
		if err != nil {
			return nil, err
		}
		states, err := kr.States(ctx, p)
		var list []Entry
		for _, d := range slices.Concat(volumes, tombstones) {
			if e, ok := kr.keyEntry(p, d, states[d.Name]); ok {
				list = append(list, e)
			}
		}
		slices.SortStableFunc(list, func(a, b Entry) int { return strings.Compare(a.Volume, b.Volume) })
		return list, err
	})
}

// keyEntry describes the key of a dataset. It returns false if Tarn does not manage that key.
func (kr *Keyring) keyEntry(p *pool.Pool, d zfs.Dataset, state zfs.KeyState) (Entry, bool) {
	id, valid := p.VolumeOf(d.Name)
	r, ours := record.Read(id, d)
	if !valid || !ours || !r.IsEncrypted() {
		return Entry{}, false
	}
	e := Entry{
		KeyedDataset:   KeyedDataset{Volume: id.String(), Dataset: d.Name, UUID: r.UUID, Deleted: d.Name != p.Dataset(id.Component)},
		EncryptionRoot: state.Root, Locked: state.Root != "" && !state.Loaded, pool: p, record: r,
	}
	e.key, e.err = record.ReadKey(d)
	e.KMS, e.KeyID = e.key.Current.KMS, e.key.Current.KeyID
	e.State = kr.keyState(e)
	return e, true
}

// keyState returns the value of e.State, without calling a KMS.
func (kr *Keyring) keyState(e Entry) string {
	switch client := kr.cfg.KMS.Find(e.KMS); {
	case e.err != nil:
		return Damaged
	case refusal(e.key, kr.cfg.KMS) != nil:
		return Refused
	case e.key.Pending != nil:
		return Rekeying
	case client == nil || client.Status().Err != nil:
		return Unknown
	case client.Status().KeyID != e.KeyID:
		return Outdated
	}
	return Current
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

// Label names the dataset in a table or message.
func (d KeyedDataset) Label() string {
	if d.Deleted {
		return d.Volume + " (deleted)"
	}
	return cmp.Or(d.Volume, d.Dataset)
}
