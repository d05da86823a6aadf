package room

import (
	"context"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// BeginBelow is like Begin for a job that writes below any dataset, such as the parent of a standby. The lease is nil
// unless that dataset shares its ZFS pool with a pool that this host serves.
func (g *Guard) BeginBelow(ctx context.Context, dataset string, bytes int64) (context.Context, *Lease, error) {
	job := Job{Bytes: bytes, isBeside: true}
	for _, p := range g.sharing(dataset) {
		if p.Err() == nil && job.isBeside {
			isBelow := strings.HasPrefix(dataset+"/", p.Parent+"/")
			job.Pool, job.isBeside = p, !isBelow
		}
	}
	if job.Pool == nil {
		return ctx, nil, nil
	}
	return g.Begin(ctx, job)
}

// BeginIn is like BeginBelow for a job that writes into a directory. It calls size only if that directory shares
// its space with a pool. size must err on the high side, because no quota stops a writer that outruns the polls.
func (g *Guard) BeginIn(ctx context.Context, dir string, size func() (int64, error)) (context.Context, *Lease, error) {
	var file unix.Stat_t
	if err := unix.Stat(dir, &file); err != nil {
		return nil, nil, fmt.Errorf("cannot read %s: %w", dir, err)
	}
	m, isZFS, err := mount.Find(func(m mount.Info) bool {
		return m.FSType == "zfs" && file.Dev == unix.Mkdev(uint32(m.Major), uint32(m.Minor))
	})
	if err != nil || !isZFS || len(g.sharing(m.Source)) == 0 {
		return ctx, nil, err
	}
	bytes, err := size()
	if err != nil {
		return ctx, nil, err
	}
	return g.BeginBelow(ctx, m.Source, bytes)
}
