package pool

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// closeParent applies Options.CloseParent. A failure does not keep the pool from serving.
func (p *Pool) closeParent(ctx context.Context) {
	if p.cfg.CloseParent == nil || !p.cfg.MountsVolumes {
		return
	}
	dir, isMounted, err := p.cfg.Host.MountedAt(ctx, p.Parent)
	switch {
	case err != nil:
	case !isMounted || dir == "/" || p.Parent == zfs.PoolOf(p.Parent):
		err = fmt.Errorf("parent %s has no directory that only volumes use: restrict the volumes with the parameter mode, and set closeParents to false", p.Parent)
	default:
		err = p.cfg.CloseParent(ctx, dir)
	}
	p.mu.Lock()
	p.closeErr = err
	p.mu.Unlock()
	if p.set.logOnce.IsNewError("close "+p.Name, err) {
		p.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot keep the host's users out of the volumes")
	}
}

// CloseErr returns why the last attempt to close the parent has failed, or nil.
func (p *Pool) CloseErr() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closeErr
}
