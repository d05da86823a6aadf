package zfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// Damage is a pool's log of the blocks that ZFS could neither read nor repair (module/zfs/spa_errlog.c). The zero
// value describes an intact pool.
type Damage struct {
	// Datasets has the sorted names of the datasets and snapshots with such blocks.
	Datasets []string
	// InMetadata is true if a block belongs to the pool itself.
	InMetadata bool
	// HasUnnamed is true if the log has further entries, whose datasets are unknown.
	HasUnnamed bool
}

// Damage reads the error log of a dataset's pool. It omits the entries of destroyed datasets, which stay in the log until a
// scrub. After UseModule, it normally starts no process. With zpool(8) it names no dataset, because that program prints
// the names of files without quotes, so that a file's name could imitate a dataset.
func (c *Client) Damage(ctx context.Context, dataset string) (d Damage, err error) {
	pool := PoolOf(dataset)
	var refusal error
	done, err := c.viaModule(ctx, "errors", func() bool {
		d, refusal = c.module.damage(pool)
		return refusal == nil
	})
	if done || err != nil {
		return d, err
	}
	if errors.Is(refusal, unix.EAGAIN) { // pool_status_check in module/zfs/zfs_ioctl.c
		return Damage{}, fmt.Errorf("cannot read the errors of pool %s: %w", pool, ErrSuspended)
	}
	out, err := c.run.Run(ctx, run.Cmd{Tool: "zpool", Args: []string{"status", pool}})
	if err != nil {
		return Damage{}, err
	}
	return parseDamage(string(out))
}

// parseDamage reads the last line of `zpool status` (status_callback in cmd/zpool/zpool_main.c).
func parseDamage(status string) (Damage, error) {
	status = strings.TrimSpace(status)
	last := status[strings.LastIndex(status, "\n")+1:]
	switch {
	case strings.HasPrefix(last, "errors: No known data errors"):
		return Damage{}, nil
	case strings.HasPrefix(last, "errors: ") && strings.Contains(last, " data errors"):
		return Damage{HasUnnamed: true}, nil
	}
	return Damage{}, fmt.Errorf("cannot find the number of data errors: `zpool status` ends with %q", last)
}

// maxErrorEntries limits one reading of the log. Since OpenZFS 2.2, the module searches all snapshots for each block, and
// holds the pool's configuration lock meanwhile.
const maxErrorEntries = 1024

// errorEntry is zbookmark_phys_t of include/sys/zio.h. The dataset 0 is the pool's own metadata.
type errorEntry struct {
	dataset uint64
	_       [3]uint64
}

func (m *hostModule) damage(pool string) (d Damage, err error) {
	err = m.use(func(c *connection) error {
		entries, err := c.errorLog(pool)
		if d.HasUnnamed = errors.Is(err, unix.ENOMEM); err != nil && !d.HasUnnamed {
			return err
		}
		seen := map[uint64]bool{}
		for _, e := range entries {
			seen[e.dataset] = true
		}
		d.InMetadata = seen[0]
		delete(seen, 0)
		for number := range seen {
			name, err := c.datasetName(pool, number)
			isDestroyed := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL) // dsl_dataset_hold_obj in module/zfs/dsl_dataset.c
			if err == nil {
				d.Datasets = append(d.Datasets, name)
			} else if !isDestroyed {
				return err
			}
		}
		return nil
	})
	slices.Sort(d.Datasets)
	return d, err
}
