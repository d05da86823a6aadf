package client

import (
	"errors"
	"io/fs"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// zfsStatistics exists while the ZFS module is loaded. Without it, every pool looks as if it were not imported.
const zfsStatistics = "/proc/spl/kstat/zfs"

// checkModule returns an error if this machine has no ZFS module.
func checkModule() error {
	if _, err := os.Stat(zfsStatistics); errors.Is(err, fs.ErrNotExist) {
		return fault.New(fault.Unavailable, "the ZFS module is not loaded: use this command on the storage host, or install ZFS and run `modprobe zfs`")
	}
	return nil
}
