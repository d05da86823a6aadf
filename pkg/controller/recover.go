package controller

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// RecoverableVolume describes a volume in enough detail to recreate a lost PersistentVolume.
// All of its data is read from the pool.
type RecoverableVolume struct {
	volume.Volume
	// Name is the name from the CreateVolume request.
	Name     string
	UUID     string
	Protocol string
	Owner    volume.Owner
	// Capabilities are the capabilities from the CreateVolume request.
	Capabilities []volume.Capability
}

// Skipped identifies a dataset that belongs to this driver but cannot be recovered as a
// volume. The field Why gives the reason.
type Skipped struct{ Dataset, Why string }

// ListRecoverable lists the recoverable volumes of all pools, sorted by id. It also returns
// the datasets that it skipped, such as tombstones, unfinished copies and damaged volumes.
//
// ListRecoverable changes nothing and runs three commands per pool. If a pool cannot be
// read, it returns an error together with the results from the other pools.
func (s *Service) ListRecoverable(ctx context.Context) ([]RecoverableVolume, []Skipped, error) {
	var all []RecoverableVolume
	var skipped []Skipped
	var errs []error
	for _, p := range s.all() {
		found, err := s.poolRecoverable(ctx, p)
		all, skipped, errs = append(all, found.volumes...), append(skipped, found.skipped...), append(errs, err)
	}
	slices.SortFunc(all, func(a, b RecoverableVolume) int { return strings.Compare(a.ID, b.ID) })
	slices.SortFunc(skipped, func(a, b Skipped) int { return strings.Compare(a.Dataset, b.Dataset) })
	return all, skipped, errors.Join(errs...)
}

// Recoverable describes one volume. Like ListRecoverable, it needs no open pool.
func (s *Service) Recoverable(ctx context.Context, volumeID string) (RecoverableVolume, error) {
	id, err := s.parseVolumeID(volumeID)
	if err != nil {
		return RecoverableVolume{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Operation)
	defer cancel()
	d, err := s.cfg.ZFS.Get(ctx, s.find(id.Pool).dataset(id.Component))
	if err != nil {
		return RecoverableVolume{}, wrapZFSError(err, "read volume %s", id)
	}
	r, ours := readRecord(id, d)
	if !ours {
		return RecoverableVolume{}, foreignDatasetError(id, d)
	}
	v, why := r.recoverable()
	if why != "" {
		return v, fault.New(fault.Precondition, "cannot describe volume %s: %s", id, why)
	}
	return v, nil
}

// recovery holds the results of ListRecoverable for one pool.
type recovery struct {
	volumes []RecoverableVolume
	skipped []Skipped
}

func (s *Service) poolRecoverable(ctx context.Context, p *pool) (recovery, error) {
	if _, err := s.observeAvailablePool(ctx, p); err != nil {
		return recovery{}, err
	}
	return op.Get(ctx, s.read("list volumes", p.Name), func(ctx context.Context) (found recovery, err error) {
		if err := s.loadParentMountpoint(ctx, p); err != nil {
			return found, err
		}
		records, err := s.listRecords(ctx, p)
		if err != nil {
			return found, err
		}
		list, err := s.cfg.ZFS.Inventory(ctx, p.Parent)
		if err != nil {
			return found, wrapParentError(err, "list the datasets of pool %q", p.Name)
		}
		for _, rec := range records {
			if v, why := rec.recoverable(); why != "" {
				found.skipped = append(found.skipped, Skipped{rec.dataset.Name, why})
			} else {
				found.volumes = append(found.volumes, v)
			}
		}
		found.skipped = append(found.skipped, skippedDatasets(p, groupDescendants(list))...)
		return found, nil
	})
}

// skippedDatasets returns the datasets that have a volume's ZFS properties but cannot be
// used as volumes. An example is the dataset of a deleted volume.
func skippedDatasets(p *pool, found descendants) (skipped []Skipped) {
	for _, d := range found.datasets {
		if !isMarked(d) {
			continue
		}
		if o, orphan := classify(p, d, found); orphan {
			skipped = append(skipped, Skipped{d.Name, o.Why})
		}
	}
	return skipped
}

// recoverable converts r to a RecoverableVolume. If the volume cannot be recovered, the
// second result gives the reason.
func (r *record) recoverable() (RecoverableVolume, string) {
	if r.err != nil {
		return RecoverableVolume{}, r.err.Error()
	}
	if r.params.Ephemeral {
		return RecoverableVolume{}, "the volume is ephemeral: it was created for " + orDash(readOwner(r.dataset).String()) + ", and the node deletes it when the pod ends"
	}
	v := RecoverableVolume{Volume: r.volume(), UUID: r.uuid, Protocol: r.params.Protocol, Owner: readOwner(r.dataset)}
	if err := json.Unmarshal([]byte(r.name), &v.Name); err != nil {
		return RecoverableVolume{}, "property " + volume.PropName + " is invalid: " + err.Error()
	}
	for _, text := range r.request.Capabilities {
		c, ok := volume.ParseCapability(text)
		if !ok {
			return RecoverableVolume{}, "property " + volume.PropRequest + " has an invalid capability: correct it with `zfs set` or delete the volume"
		}
		v.Capabilities = append(v.Capabilities, c)
	}
	switch {
	case len(v.Capabilities) == 0:
		return RecoverableVolume{}, "property " + volume.PropRequest + " has no capabilities: correct it with `zfs set` or delete the volume"
	case v.CapacityBytes <= 0:
		return RecoverableVolume{}, "the volume's size cannot be read: set the refquota property of the dataset to the intended size"
	}
	return v, ""
}
