package fitness

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

// CacheAdvice is the remedy for a volatile write cache.
const CacheAdvice = "run `tarn ha setup` on that host, or set `protectedCache: true` for it if the cache survives a power loss"

// VolatileCaches returns an error for each disk of a host that can lose acknowledged writes. check is writecache.Check.
func VolatileCaches(host ha.Host, check func(disk string) error) (list []error) {
	if host.ProtectedCache {
		return nil
	}
	for _, disk := range host.Disks {
		if err := check(disk); err != nil {
			list = append(list, fmt.Errorf("a power loss of %s can lose acknowledged writes: %w", host.Name, err))
		}
	}
	return list
}

// SectorBytes returns the logical sector size of a disk.
func SectorBytes(disk string) (int, error) {
	f, err := os.Open(disk)
	if err != nil {
		return 0, err
	}
	size, err := unix.IoctlGetUint32(int(f.Fd()), unix.BLKSSZGET)
	return int(size), errors.Join(err, f.Close())
}
