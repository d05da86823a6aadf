package mount

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// maxZvolBlockBytes is the largest volblocksize of a class.
const maxZvolBlockBytes = 128 << 10

// diskShape holds the properties of a device from which mkfs derives a layout.
type diskShape struct {
	sizeBytes int64
	// looksStriped is true if the device announces I/O sizes above any block size of a zvol. They only limit
	// the size of requests, as the 1 MiB of an NVMe disk does. mkfs would take them for the stripes of a RAID.
	looksStriped bool
}

func (f *Filesystems) shape(device string) (diskShape, error) {
	sizeBytes, isBlock, err := f.size(device)
	if err != nil || !isBlock {
		return diskShape{sizeBytes: sizeBytes}, err
	}
	major, minor, err := DeviceNumber(device)
	if err != nil {
		return diskShape{}, err
	}
	isStriped, err := looksStriped(filepath.Join(f.sys, "dev/block", fmt.Sprintf("%d:%d", major, minor), "queue"))
	if err != nil {
		return diskShape{}, fault.New(fault.Unavailable, "cannot read the I/O sizes of %s: %w", device, err)
	}
	return diskShape{sizeBytes, isStriped}, nil
}

// looksStriped reads a device's directory queue in sysfs. A partition has no such directory.
func looksStriped(queue string) (bool, error) {
	for _, name := range []string{"minimum_io_size", "optimal_io_size"} {
		text, err := os.ReadFile(filepath.Join(queue, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return false, err
		}
		if bytes, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err != nil || bytes > maxZvolBlockBytes {
			return err == nil, err
		}
	}
	return false, nil
}
