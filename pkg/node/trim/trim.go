package trim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// stepTimeout allows for an allocation group of XFS, which can have a tebibyte.
	stepTimeout = 15 * time.Minute
	// minPause lets a waiting call take the lock between two steps.
	minPause = 50 * time.Millisecond
)

// Filesystems trims mounted filesystems. It is implemented by *mount.Filesystems.
type Filesystems interface {
	// Trim discards the free blocks in a region, and returns their size.
	Trim(ctx context.Context, mounted mount.Info, offset, length int64) (int64, error)
	// PlanTrim returns the regions in which to trim a filesystem.
	PlanTrim(ctx context.Context, mounted mount.Info) (mount.TrimPlan, error)
}

// Node is the part of the node service that a Trimmer uses.
type Node interface {
	// Stages returns the stage records of all volumes.
	Stages() ([]*stagerecord.Stage, error)
	// LockStagingPath returns a Runner for background work that excludes the staging and unstaging
	// at a path.
	LockStagingPath(what string, stage *stagerecord.Stage) op.Runner
	// StagedMount returns the mount of a volume's disk at its staging path. It returns
	// fault.NotFound if the path has no such mount, and fault.Unavailable if the server is unreachable.
	StagedMount(ctx context.Context, stage *stagerecord.Stage) (mount.Info, error)
}

// Stats holds the totals since startup.
type Stats struct {
	// Trimmed and Failed count filesystems.
	Trimmed, Failed uint64
	// Bytes is the sum that the kernel has reported. It includes blocks that were discarded before.
	Bytes uint64
}

// Trimmer trims the filesystems of one node.
type Trimmer struct {
	node        Node
	filesystems Filesystems
	log         logrus.FieldLogger
	schedule    schedule

	mu    sync.Mutex
	stats Stats
}

// New returns a Trimmer that trims each filesystem once per interval, which must be positive.
func New(node Node, filesystems Filesystems, interval time.Duration, log logrus.FieldLogger) *Trimmer {
	return &Trimmer{node: node, filesystems: filesystems, log: log, schedule: schedule{interval: interval}}
}

// Stats returns the current totals.
func (t *Trimmer) Stats() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stats
}

// Run trims the filesystems as they become due, until ctx ends. A filesystem that fails is tried
// again in its next slot.
func (t *Trimmer) Run(ctx context.Context) {
	var logOnce op.LogOnce
	op.Every(ctx, t.schedule.pollInterval(), func() bool {
		stages, err := t.node.Stages()
		if logOnce.IsNewError("records", err) {
			t.log.WithError(err).Warn("cannot list the volumes to trim")
		}
		if err == nil {
			t.trimDue(ctx, stages)
		}
		return true
	})
}

func (t *Trimmer) trimDue(ctx context.Context, stages []*stagerecord.Stage) {
	writable := map[string][]*stagerecord.Stage{} // by serial, because a disk can have several staging paths
	for _, s := range stages {
		if s.Kind() == volume.Disk && !s.IsBlock() && !s.ReadOnly {
			writable[s.Target.Serial] = append(writable[s.Target.Serial], s)
		}
	}
	for _, serial := range t.schedule.takeDue(slices.Sorted(maps.Keys(writable)), time.Now()) {
		bytes, err := t.trimAtAnyPath(ctx, writable[serial])
		if ctx.Err() != nil {
			return
		}
		t.report(writable[serial][0].VolumeID, bytes, err)
	}
}

// trimAtAnyPath skips the records whose mount is gone, as after a reboot.
func (t *Trimmer) trimAtAnyPath(ctx context.Context, stages []*stagerecord.Stage) (bytes int64, err error) {
	for _, stage := range stages {
		if bytes, err = t.trim(ctx, stage); !errors.Is(err, fault.NotFound) {
			break
		}
	}
	return bytes, err
}

// trim trims one filesystem. After each step it pauses for as long as the step took, which leaves
// half of the time to the workloads.
func (t *Trimmer) trim(ctx context.Context, stage *stagerecord.Stage) (int64, error) {
	plan, err := withMount(ctx, t.node, stage, t.filesystems.PlanTrim)
	if err != nil {
		return 0, err
	}
	var total int64
	pause := minPause
	for offset := int64(0); offset < plan.TotalBytes; offset += plan.StepBytes {
		if !retry.Sleep(ctx, pause) {
			return total, ctx.Err()
		}
		began := time.Now()
		bytes, err := withMount(ctx, t.node, stage, func(ctx context.Context, mounted mount.Info) (int64, error) {
			return t.filesystems.Trim(ctx, mounted, offset, plan.StepBytes)
		})
		if err != nil {
			return total, err
		}
		total, pause = total+bytes, max(time.Since(began), minPause)
	}
	return total, nil
}

// withMount locks a staging path, and calls step with its writable mount.
func withMount[T any](ctx context.Context, node Node, stage *stagerecord.Stage, step func(context.Context, mount.Info) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return op.Get(ctx, node.LockStagingPath("trim", stage), func(ctx context.Context) (result T, err error) {
		mounted, err := node.StagedMount(ctx, stage)
		if err != nil {
			return result, err
		}
		if mounted.ReadOnly() { // ext4 remounts itself read-only after an error
			return result, errors.New("the filesystem has become read-only")
		}
		return step(ctx, mounted)
	})
}

func (t *Trimmer) report(volumeID string, bytes int64, err error) {
	log := t.log.WithField("volume", volumeID).WithField("bytes", bytes)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stats.Bytes += uint64(bytes)
	switch {
	case err == nil:
		t.stats.Trimmed++
		log.Info("trimmed filesystem")
	case errors.Is(err, fault.NotFound) || errors.Is(err, fault.Busy):
		log.WithError(err).Debug("skipped trim of a volume that is not fully staged")
	default:
		t.stats.Failed++
		log.WithError(err).Warn("cannot trim filesystem")
	}
}
