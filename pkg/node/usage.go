package node

import (
	"context"
	"math"
	"math/bits"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// Amount is the usage of one resource, either bytes or inodes. Available excludes what is
// reserved for the root user, so it can be less than Total minus Used.
type Amount struct{ Total, Used, Available int64 }

// Usage is the usage of a filesystem. Inodes is zero if the filesystem does not count
// inodes.
type Usage struct{ Bytes, Inodes Amount }

// usageFormat makes stat(1) print six numbers: fundamental block size, total blocks, free
// blocks, available blocks, total inodes and free inodes.
const usageFormat = "%S %b %f %a %c %d"

// Usage implements Host. It calls statfs(2) in a child process, because the call blocks
// while an NFS server is unresponsive. Unlike a goroutine, a blocked child process can be
// killed.
func (t *Tools) Usage(ctx context.Context, path string) (Usage, error) {
	out, err := t.run.Run(ctx, run.Cmd{Tool: "stat", Args: []string{"--file-system", "--format=" + usageFormat, "--", path}})
	switch {
	case ctx.Err() != nil:
		return Usage{}, ctx.Err()
	case err != nil:
		return Usage{}, fault.New(fault.Unavailable, "cannot read the filesystem's usage: %w", err)
	}
	return parseUsage(string(out))
}

func parseUsage(text string) (Usage, error) {
	fields := strings.Fields(text)
	n := make([]uint64, len(fields))
	for i, f := range fields {
		var err error
		if n[i], err = strconv.ParseUint(f, 10, 64); err != nil {
			return Usage{}, fault.New(fault.Unavailable, "cannot parse stat output %q: %w", text, err)
		}
	}
	if len(n) != strings.Count(usageFormat, "%") {
		return Usage{}, fault.New(fault.Unavailable, "stat output %q does not match the format %q", text, usageFormat)
	}
	block := n[0]
	return Usage{
		Bytes:  amount(block, n[1], n[2], n[3]),
		Inodes: amount(1, n[4], n[5], n[5]),
	}, nil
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
