package assemble

import (
	"cmp"
	"os"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/meter"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Meter returns a meter for the configured pools, which it reads with list.
func Meter(c config.Config, firstWait time.Duration, list func(record.Layout) ([]zfs.Dataset, error)) *meter.Meter {
	cfg := meter.Config{
		Movable: c.HasMovablePools(), List: list, FirstWait: firstWait,
		Counters: func(zpool string) (kstat.Pool, error) {
			if c.AllowUnsafeCounters {
				return kstat.ReadPool(kstat.Root, zpool)
			}
			return readSafeCounters(zpool)
		},
	}
	for _, p := range c.Pools {
		cfg.Pools = append(cfg.Pools, record.Layout{Name: p.Name, Parent: p.Parent})
	}
	return meter.New(cfg)
}

func readSafeCounters(zpool string) (kstat.Pool, error) {
	version, err := zfs.ModuleVersion()
	if err != nil {
		return nil, err
	}
	if !kstat.IsUnsafeIn(version) {
		return kstat.ReadPool(kstat.Root, zpool)
	}
	_, err = os.Stat(filepath.Join(kstat.Root, zpool))
	return nil, cmp.Or(err, meter.ErrUnsafeCounters)
}
