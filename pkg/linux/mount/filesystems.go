package mount

import (
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

// Filesystems creates, checks and grows filesystems on block devices. It is safe for
// concurrent use, but the caller must serialize calls for the same device.
type Filesystems struct {
	run *run.Runner
	// diskio is the path of the program that runs as a child process to access disks.
	diskio string
	// lacksPrezeroed is true once mke2fs has rejected that option, so that later disks need only one run.
	lacksPrezeroed atomic.Bool
	// These fields give access to the kernel. Tests replace them.
	table, sys string
	number     func(device string) (major, minor int, ok bool)
	blocks     func(mountPath string) (uint64, error)
}

// NewFilesystems returns a Filesystems that starts child processes with r.
func NewFilesystems(r *run.Runner) *Filesystems {
	return &Filesystems{run: r, diskio: diskio.Executable, table: tablePath, sys: "/sys", number: sourceNumber, blocks: dataBlocks}
}

func checkDevice(device string) error {
	if !filepath.IsAbs(device) || strings.ContainsRune(device, 0) {
		return fault.New(fault.Invalid, "device %q is not an absolute path", device)
	}
	return nil
}
