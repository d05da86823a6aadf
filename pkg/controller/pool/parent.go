package pool

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// ReadInherited reads the properties that volumes inherit from the parent, and updates the cached
// ones. An administrator can change them between two reconciles.
func (p *Pool) ReadInherited(ctx context.Context) (zfs.Inherited, error) {
	in, err := p.cfg.ZFS.Inherited(ctx, p.Parent)
	if err == nil && in.Mountpoint != p.Inherited().Mountpoint {
		var d zfs.Dataset
		d, err = p.cfg.ZFS.Get(ctx, p.Parent) // only zfs(8) adds the pool's altroot
		in = d.Inherited()
	}
	if err != nil {
		return in, WrapParentError(p, err, "read the parent dataset of pool %q", p.Name)
	}
	p.cacheInherited(in)
	return in, nil
}

func (p *Pool) cacheInherited(in zfs.Inherited) {
	p.mu.Lock()
	old := p.parent.Mountpoint
	p.parent = in
	p.mu.Unlock()
	if old != "" && old != in.Mountpoint && p.cfg.MountsVolumes {
		p.cfg.Log.WithFields(logrus.Fields{"pool": p.Name, "from": old, "to": in.Mountpoint}).
			Warn("the parent's mountpoint has changed; nodes cannot mount the published NFS volumes again until these are published again")
	}
}

// Inherited returns the properties that volumes inherit from the parent, as last read.
func (p *Pool) Inherited() zfs.Inherited {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.parent
}

// LoadParentMountpoint validates the parent and caches its mountpoint, without locking the
// pool.
func (p *Pool) LoadParentMountpoint(ctx context.Context) error {
	d, err := p.ReadParent(ctx)
	if err != nil {
		return err
	}
	p.cacheInherited(d.Inherited())
	return nil
}
