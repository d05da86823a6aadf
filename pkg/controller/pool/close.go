package pool

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// closeParent applies Options.CloseParent. A failure is logged, and does not keep the pool from serving.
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
	if p.set.logOnce.IsNewError("close "+p.Name, err) {
		p.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot keep the host's users out of the volumes")
	}
}
