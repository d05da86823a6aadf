package writecache

import (
	"context"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
)

// keepInterval is the longest time for which a cache stays on. The kernel sends no event when a disk is reset.
const keepInterval = 2 * time.Second

// Keeper keeps the caches of some disks off. A disk that fails or hangs does not delay the others.
type Keeper struct {
	Disks []string
	// Disable is the function of this package, except in tests.
	Disable func(disk string) (changed bool, err error)
	Log     func(event string)
}

// Once turns the caches off.
func (k *Keeper) Once() { k.each(func(disable func() bool) { disable() }) }

// Run repeats Once until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	k.each(func(disable func() bool) { op.Every(ctx, keepInterval, disable) })
}

func (k *Keeper) each(schedule func(disable func() bool)) {
	var all sync.WaitGroup
	for _, disk := range k.Disks {
		var once op.LogOnce
		all.Go(func() {
			schedule(func() bool {
				switch changed, err := k.Disable(disk); {
				case once.IsNewError(disk, err):
					k.Log("warning: " + err.Error())
				case changed && err == nil:
					k.Log("turned off the write cache of " + disk)
				}
				return true
			})
		})
	}
	all.Wait()
}
