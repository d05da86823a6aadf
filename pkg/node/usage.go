package node

import (
	"context"
	"math"
	"math/bits"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel"
)

// Amount is the usage of one resource, either bytes or inodes. Available excludes what is
// reserved for the root user, so it can be less than Total minus Used.
type Amount struct{ Total, Used, Available int64 }

// Usage is the usage of a filesystem. Inodes is zero if the filesystem does not count
// inodes.
type Usage struct{ Bytes, Inodes Amount }

// Usage implements Host. It calls statfs(2) in a child process, because the call blocks
// while an NFS server is unresponsive. Unlike a goroutine, a blocked child process can be
// killed.
func (t *Tools) Usage(ctx context.Context, path string) (Usage, error) {
	counts, err := t.kernel.Statfs(ctx, path)
	switch {
	case ctx.Err() != nil:
		return Usage{}, ctx.Err()
	case err != nil:
		return Usage{}, fault.New(fault.Unavailable, "cannot read the filesystem's usage: %w", err)
	}
	return usageOf(counts), nil
}

func usageOf(n kernel.Counts) Usage {
	return Usage{
		Bytes:  amount(n.BlockBytes, n.Blocks, n.FreeBlocks, n.AvailableBlocks),
		Inodes: amount(1, n.Inodes, n.FreeInodes, n.FreeInodes),
	}
}

// amount multiplies the counts by unit and caps the results at math.MaxInt64. The cap is
// needed because a filesystem without an inode limit can report the largest uint64 as its
// inode count.
func amount(unit, total, free, available uint64) Amount {
	times := func(count uint64) int64 {
		high, low := bits.Mul64(unit, count)
		if high > 0 || low > math.MaxInt64 {
			return math.MaxInt64
		}
		return int64(low)
	}
	return Amount{Total: times(total), Used: times(total - min(free, total)), Available: times(available)}
}
