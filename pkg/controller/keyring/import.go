package keyring

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Import restores the wrapped key of a volume, and of all volumes that share the key, from an
// export. It stores only a key that the KMS unwraps and ZFS accepts, so it cannot destroy a usable
// record. The key's lock makes it safe while the daemon runs.
func (kr *Keyring) Import(ctx context.Context, name string, backups []Backup) ([]Outcome, error) {
	f, err := kr.familyOf(ctx, Request{Action: Verify, Volume: name})
	if err != nil {
		return nil, err
	}
	var candidates []zfs.Dataset
	for _, b := range backups {
		if slices.ContainsFunc(f, func(e Entry) bool { return e.UUID == b.UUID || e.Dataset == b.Dataset }) {
			candidates = append(candidates, b.dataset())
		}
	}
	if len(candidates) == 0 {
		return nil, fault.New(fault.NotFound, "the export has no entry for volume %s: use another export", f[0].Volume)
	}
	e := f.withRecord()
	e.key.ID = cmp.Or(e.key.ID, e.UUID)
	spec := op.Spec{What: "tarn keys import", Timeout: kr.cfg.Operation + time.Duration(len(f))*timePerSharer}
	err = kr.pools.Operation(e.pool.Name, spec).Do(ctx, func(ctx context.Context) error { return kr.importKey(ctx, e, candidates) })
	var list []Outcome
	for _, member := range f {
		list = append(list, keyOutcome(member.KeyedDataset, "imported", err))
	}
	return list, nil
}

func (kr *Keyring) importKey(ctx context.Context, e Entry, candidates []zfs.Dataset) error {
	release, err := kr.Lock(ctx, e.key.ID)
	if err != nil {
		return err
	}
	defer release()
	sharers, err := kr.lockedSharers(ctx, e)
	if err != nil {
		return err
	}
	key, wrapped, err := kr.acceptedKey(ctx, sharers[0].Name, sharers...)
	if fault.Kind(err) == fault.Precondition {
		key, wrapped, err = kr.acceptedKey(ctx, sharers[0].Name, candidates...)
	}
	clear(key)
	if err != nil {
		return err
	}
	stored, _ := record.ReadKey(sharers[0]) // keep the key of an interrupted rekey; see nextKey
	return kr.writeKeyRecords(ctx, sharers, record.Key{ID: e.key.ID, Current: wrapped, Pending: stored.Pending})
}

// dataset returns a dataset that has only the exported properties.
func (b Backup) dataset() zfs.Dataset {
	properties := map[string]zfs.Property{}
	for name, value := range b.Properties {
		properties[name] = zfs.Property{Value: value, Source: "local"}
	}
	return zfs.NewDataset(b.Dataset, properties)
}
