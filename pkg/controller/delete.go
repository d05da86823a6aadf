package controller

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Delete deletes a volume. It succeeds if the volume does not exist or was not created by
// this driver.
//
// A volume that has snapshots or clones cannot be destroyed yet, so it is renamed to a
// hidden dataset, called a tombstone. The volume name can then be reused, and the snapshots
// and clones remain usable. A volume with the parameter keepDeleted always becomes a tombstone,
// and so does a volume whose stored parameters are unreadable.
//
// Delete returns fault.Precondition while the volume is published or in use.
func (s *Service) Delete(ctx context.Context, volumeID string) error {
	id, err := s.pools.ParseVolumeID(volumeID)
	if err != nil {
		return fault.IgnoreNotFound(err)
	}
	// Cancel a copy that is still running for this volume.
	s.pools.Find(id.Pool).Index.CancelCopy(id)
	return s.pools.Change(op.Spec{What: "DeleteVolume"}, id).Do(ctx, func(ctx context.Context) error {
		p, r, err := s.pools.LoadForRemoval(ctx, id)
		if fault.Kind(err) == fault.NotFound {
			return s.deleteCopy(ctx, id)
		}
		if err != nil {
			return err
		}
		if nodes := r.Nodes(); len(nodes) > 0 {
			return fault.New(fault.Precondition, "volume %s is published to %s: unpublish it first", id, strings.Join(nodes, ", "))
		}
		if err := s.remove(ctx, p, r); err != nil {
			return err
		}
		return s.deleteCopy(ctx, id)
	})
}

// deleteCopy removes the volume's unfinished copy, if any.
func (s *Service) deleteCopy(ctx context.Context, id volume.ID) error {
	p, err := s.pools.Usable(id.Pool)
	if err != nil || !p.Index.MayHaveCopy(id) {
		return err
	}
	return p.DropIncoming(ctx, id)
}

// remove unexports, unmounts and destroys a volume. Each step is idempotent.
func (s *Service) remove(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if err := s.unexport(ctx, p, r); err != nil {
		return err
	}
	if keep, known := r.Retention(); keep > 0 || !known {
		return s.removeDataset(ctx, p, r, s.trashOrDestroy)
	}
	return s.withRoom(ctx, func() error { return s.removeDataset(ctx, p, r, s.destroyOrHide) }, needsBytes(p, 0))
}

// removeDataset unmounts a volume that has no export, and passes the volume to dispose.
func (s *Service) removeDataset(ctx context.Context, p *pool.Pool, r *record.Volume, dispose func(context.Context, *pool.Pool, *record.Volume) error) error {
	if r.IsEncrypted() {
		release, err := s.keys.Lock(ctx, r.KeyLockID())
		if err != nil {
			return err
		}
		defer release()
	}
	if r.Dataset.Type() == zfs.Filesystem {
		if err := s.pools.Unmount(ctx, r); err != nil {
			return err
		}
	}
	return dispose(ctx, p, r)
}

// destroyOrHide destroys an unmounted volume. A volume with dependents becomes a tombstone.
func (s *Service) destroyOrHide(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	err := s.destroy(ctx, r)
	if errors.Is(err, zfs.ErrDependents) {
		return s.moveToTombstones(ctx, p, r)
	}
	if err != nil && !errors.Is(err, zfs.ErrNotExist) {
		return pool.WrapError(err, "delete volume %s", r.ID)
	}
	s.destroyUnusedTombstones(ctx, p, p.Index.RemoveVolume(r))
	return nil
}

// unexport removes the volume's export for all nodes.
func (s *Service) unexport(ctx context.Context, p *pool.Pool, rec *record.Volume) error {
	if other, err := s.pools.OtherWithUUID(ctx, rec); err != nil || other != (volume.ID{}) {
		return err // if another volume has this uuid, it owns the export, so do not remove the export
	}
	protocol := volume.ISCSI
	if rec.Dataset.Type() == zfs.Filesystem {
		protocol = volume.NFS
	}
	e := s.cfg.Exporters[protocol]
	if e == nil {
		return protocolDisabledError("volume "+rec.ID.String(), protocol)
	}
	if !volume.ValidUUID(rec.UUID) {
		// The volume may have been exported before its uuid was damaged. Find such exports by device
		// or mount point, and remove them.
		uuids, err := s.exportedAs(ctx, rec)
		if err != nil {
			return err
		}
		for _, uuid := range uuids {
			if err := e.Remove(ctx, uuid); err != nil {
				return err
			}
			s.pools.Publications().Drop(uuid, rec.ID)
		}
		return nil
	}
	v := exportOf(p, rec)
	v.Grants = nil
	return e.Ensure(ctx, v)
}

// destroy destroys the dataset. It retries while the dataset is busy, because programs such
// as udev open a zvol briefly to scan it.
func (s *Service) destroy(ctx context.Context, r *record.Volume) error {
	ctx, cancel := context.WithTimeout(ctx, pool.BusyTimeout)
	defer cancel()
	if err := s.keys.PassKeyToRoot(ctx, r.Dataset); err != nil {
		return err
	}
	released := false
	var err error
	for range zfs.BusyBackoff.Attempts(ctx) {
		err = s.cfg.ZFS.Destroy(ctx, r.Dataset.Name)
		if !errors.Is(err, zfs.ErrBusy) {
			return err
		}
		if !released {
			if err := s.pools.ReleaseBusy(ctx, r, ""); err != nil {
				return fault.New(fault.KindOr(err, fault.Precondition), "volume %s is still in use: %w", r.ID, err)
			}
			released = true
		}
	}
	return fault.New(fault.Precondition, "volume %s is still in use on the storage host: %w; find the process with `fuser -v %s`", r.ID, err, r.Device())
}

// NFSClients returns the addresses of the clients that might be using a volume over NFS. It
// consults the kernel's exports in addition to the cached publications, because the cache is
// incomplete right after startup.
func (s *Service) nfsClients(ctx context.Context) ([]netip.Addr, error) {
	list := s.pools.Publications().NFSClients()
	e := s.cfg.Exporters[volume.NFS]
	if e == nil {
		return list, nil
	}
	exports, err := e.List(ctx)
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot list the NFS clients of other volumes: %w", err)
	}
	var clients []string
	for _, st := range exports {
		clients = append(clients, st.Clients...)
	}
	// Include the clients of other driver instances. The NFS server has a single state record
	// per client, so dropping that record would disrupt the client's mounts from every instance.
	if e, ok := e.(ForeignLister); ok {
		others, err := e.ListForeign(ctx)
		if err != nil {
			return nil, fault.New(fault.Unavailable, "cannot list the exports of other instances: %w", err)
		}
		for _, other := range others {
			clients = append(clients, other.Client)
		}
	}
	for _, client := range clients {
		if a, err := netip.ParseAddr(client); err == nil {
			list = append(list, a)
		}
	}
	return list, nil
}
