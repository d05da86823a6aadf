package mount

import (
	"context"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/mount/diskio"
)

// Trim discards the free blocks in a region of a mounted filesystem. It returns the number of bytes
// that the kernel reports, which can include blocks that were discarded before.
func (f *Filesystems) Trim(ctx context.Context, mounted Info, offset, length int64) (int64, error) {
	args := diskio.TrimArgs(mounted.Target, mounted.Major, mounted.Minor, diskio.Region{Offset: offset, Length: length})
	out, err := f.run.Run(ctx, run.Cmd{Tool: diskio.Tool, Path: f.diskio, Args: args})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
}
