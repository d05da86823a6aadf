package keyring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// This file finds the keys that could not be loaded again. The kernel has the last usable copy of
// such a key, so Tarn must not unload it.

// RescueAdvice is the remedy for an unusable wrapped key while the volume is unlocked.
const RescueAdvice = "restore the KMS key or the wrapped key, or run `tarn keys rekey` before the next reboot"

// Probe checks that each KMS still has the keys that the volumes need. Risk then reports the
// results.
func (kr *Keyring) Probe(ctx context.Context, records []*record.Volume) {
	byKMS := wrappedKeysByKMS(records)
	ctx, cancel := context.WithTimeout(ctx, min(pool.StepTimeout, kr.cfg.Operation))
	defer cancel()
	var all sync.WaitGroup
	for _, c := range kr.cfg.KMS {
		all.Go(func() { c.Probe(ctx, byKMS[c.Name()]) })
	}
	all.Wait()
}

func wrappedKeysByKMS(records []*record.Volume) map[string][]kms.Wrapped {
	byKMS := map[string][]kms.Wrapped{}
	for _, r := range records {
		if !record.HasKey(r.Dataset) {
			continue
		}
		if k, damage := record.ReadKey(r.Dataset); damage == nil {
			for _, w := range k.WrappedKeys() {
				byKMS[w.KMS] = append(byKMS[w.KMS], forKMS(w))
			}
		}
	}
	return byKMS
}

// refusal returns an error if the last probe found that no key of the record can be unwrapped.
func refusal(k record.Key, clients kms.Clients) error {
	var err error
	for _, w := range slices.Backward(k.WrappedKeys()) {
		c := clients.Find(w.KMS)
		if c == nil {
			return nil
		}
		if err = c.Refusal(w.KeyID); err == nil {
			return nil
		}
	}
	return err
}

// Risk returns the reason why an encrypted volume could not be unlocked, as far as that is
// known without calling a KMS. An unavailable KMS is not such a reason.
func (kr *Keyring) Risk(r *record.Volume) error {
	if !r.IsEncrypted() {
		return nil
	}
	k, err := record.ReadKey(r.Dataset)
	if err != nil {
		return err
	}
	if _, err := kr.kmsClient(k.Current.KMS); err != nil && k.Pending == nil {
		return err
	}
	return refusal(k, kr.cfg.KMS)
}

// reloadWait limits how long checkReloadable waits for the KMS.
const reloadWait = 5 * time.Second

// ErrUnverified means that a key could not be unwrapped because its KMS is unavailable. That KMS may
// have lost the key, as Tarn's provider does with its key file.
var ErrUnverified = errors.New("the loaded key may be its last copy")

// checkReloadable returns nil only if it has unwrapped the key of a dataset, and ZFS has accepted
// the result. It returns fault.Precondition if the key is known to be unusable, and ErrUnverified
// if the KMS is unavailable. The caller must hold the key's lock.
func (kr *Keyring) checkReloadable(ctx context.Context, dataset string) error {
	d, err := kr.cfg.ZFS.Lookup(ctx, dataset)
	if err != nil {
		return pool.WrapError(err, "read %s", dataset)
	}
	k, err := record.ReadKey(d)
	if err != nil {
		return err
	}
	// Limit only the wait for the KMS, so that the caller has time left to unload the key.
	wait, cancel := context.WithTimeout(ctx, reloadWait)
	defer cancel()
	var failure error
	err = kr.TryKeys(wait, d.EncryptionRoot(), k, func(_ context.Context, root string, key []byte) error {
		failure = kr.cfg.ZFS.CheckKey(ctx, root, key)
		return failure
	})
	if fault.Kind(err) == fault.Unavailable && (failure == nil || errors.Is(failure, zfs.ErrWrongKey)) {
		return cmp.Or(refusal(k, kr.cfg.KMS), fmt.Errorf("%w: %w", ErrUnverified, err))
	}
	return err
}

// LastCopies names the volumes whose key is loaded, and must not be unloaded. It includes deleted
// volumes that still exist.
type LastCopies struct {
	// The keys of Certain could not be loaded again, and those of Possible have an unavailable KMS.
	Certain, Possible []string
}

// LastKeyCopies checks each loaded key of a pool.
func (kr *Keyring) LastKeyCopies(ctx context.Context, p *pool.Pool) (found LastCopies, _ error) {
	kr.RefreshKMS(ctx)
	families, err := kr.keyFamilies(ctx, p, Verify)
	if err != nil {
		return found, err
	}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(Workers)
	for _, f := range families {
		group.Go(func() error {
			last, err := kr.hasLastCopy(ctx, f)
			isUnverified := errors.Is(err, ErrUnverified)
			if err != nil && !isUnverified {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			for _, e := range f {
				if last {
					found.Certain = append(found.Certain, e.Label())
				} else if isUnverified {
					found.Possible = append(found.Possible, e.Label())
				}
			}
			return nil
		})
	}
	err = group.Wait()
	slices.Sort(found.Certain)
	slices.Sort(found.Possible)
	return found, err
}

// hasLastCopy reports whether a key is loaded although none of its records could load it again.
// It returns ErrUnverified if that depends on an unavailable KMS.
func (kr *Keyring) hasLastCopy(ctx context.Context, f keyFamily) (bool, error) {
	if f[0].Locked || f[0].EncryptionRoot == "" || f[0].pool.InheritsKey(f[0].EncryptionRoot) {
		return false, nil
	}
	for _, e := range f {
		err := cmp.Or(kr.Risk(e.record), ErrUnverified) // a call of an unhealthy KMS would delay a failover
		if c := kr.cfg.KMS.Find(e.KMS); c != nil && c.Status().Err == nil {
			err = kr.pools.Operation(e.pool.Name, op.Spec{What: "check key", Subject: e.record.ID.String()}).Do(ctx, func(ctx context.Context) error {
				release, err := kr.Lock(ctx, e.key.ID)
				if err != nil {
					return err
				}
				defer release()
				return kr.checkReloadable(ctx, kr.pools.CurrentName(ctx, e.record))
			})
		}
		if fault.Kind(err) != fault.Precondition {
			if err = fault.IgnoreNotFound(err); err != nil {
				err = fmt.Errorf("cannot check the key of volume %s: %w", e.Volume, err)
			}
			return false, err
		}
	}
	return true, nil
}
