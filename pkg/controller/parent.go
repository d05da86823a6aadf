package controller

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// readInherited reads the properties that volumes inherit from the parent, and updates the cached
// ones. An administrator can change them between two reconciles.
func (s *Service) readInherited(ctx context.Context, p *pool) (zfs.Inherited, error) {
	in, err := s.cfg.ZFS.Inherited(ctx, p.Parent)
	if err == nil && in.Mountpoint != p.inherited().Mountpoint {
		var d zfs.Dataset
		d, err = s.cfg.ZFS.Get(ctx, p.Parent) // only zfs(8) adds the pool's altroot
		in = d.Inherited()
	}
	if err != nil {
		return in, wrapParentError(err, "read the parent dataset of pool %q", p.Name)
	}
	s.cacheInherited(p, in)
	return in, nil
}

func (p *pool) inherited() zfs.Inherited {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.parent
}

func (s *Service) cacheInherited(p *pool, in zfs.Inherited) {
	p.mu.Lock()
	old := p.parent.Mountpoint
	p.parent = in
	p.mu.Unlock()
	if old != "" && old != in.Mountpoint && s.cfg.Exporters[volume.NFS] != nil {
		s.cfg.Log.WithFields(logrus.Fields{"pool": p.Name, "from": old, "to": in.Mountpoint}).
			Warn("the parent's mountpoint has changed; nodes cannot mount the published NFS volumes again until these are published again")
	}
}

// checkParent returns an error if a new volume would inherit a property that makes it unusable.
// The error is not final, because an earlier call might have created the volume.
func (c creation) checkParent(ctx context.Context, p *pool) error {
	switch in, err := c.readInherited(ctx, p); {
	case err != nil:
		return fault.New(fault.Unavailable, "%w", err)
	case in.ReadOnly:
		return fault.New(fault.Unavailable, "cannot create volume %s: its parent has readonly=on; run `zfs set readonly=off %s`", c.id, p.Parent)
	case in.Zoned && c.Params.Kind() == volume.Filesystem:
		return fault.New(fault.Unavailable, "cannot create volume %s: its parent has zoned=on; run `zfs set zoned=off %s`", c.id, p.Parent)
	}
	return nil
}

// checkParentForPublish returns an error if a new publication is writable and the volume inherits
// readonly=on. It also refreshes the mount point that the volume inherits.
func (s *Service) checkParentForPublish(ctx context.Context, p *pool, r *record.Volume, newWriter bool) error {
	in, err := s.readInherited(ctx, p)
	if err != nil || !in.ReadOnly || !newWriter {
		return err
	}
	d, err := s.cfg.ZFS.Get(ctx, r.Dataset.Name) // Lookup omits readonly
	if _, own := d.Own("readonly"); err != nil || own {
		return wrapZFSError(err, "read volume %s", r.ID)
	}
	return fault.New(fault.Precondition, "volume %s inherits readonly=on: run `zfs set readonly=off %s`, or publish the volume read-only", r.ID, p.Parent)
}
