package tune

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// udev runs nfsrahead some time after a mount, and that program resets the readahead. A pod's first
// files would keep the low value. A new mount is therefore checked often for a while.
const (
	watchTime     = time.Minute
	watchInterval = 200 * time.Millisecond
)

// Device is the disk or the NFS mount of a staged volume.
type Device struct {
	VolumeID     string
	Kind         volume.Kind
	Major, Minor int
}

func (d Device) number() string { return fmt.Sprintf("%d:%d", d.Major, d.Minor) }

// Node is the part of the node service that a Tuner uses.
type Node interface {
	// Devices returns the devices of the volumes that are staged now.
	Devices(ctx context.Context) ([]Device, error)
}

// Tuner tunes the devices of one node. It is safe for concurrent use.
type Tuner struct {
	sys sysfs
	log logrus.FieldLogger
	// added wakes Run when watched gets an entry.
	added   chan struct{}
	logOnce op.LogOnce

	mu sync.Mutex
	// watched holds the time until which each new mount is checked often.
	watched map[Device]time.Time
}

// New returns a Tuner for the sysfs that is mounted at sys.
func New(sys string, log logrus.FieldLogger) *Tuner {
	return &Tuner{sys: sysfs(sys), log: log, added: make(chan struct{}, 1), watched: map[Device]time.Time{}}
}

// Tune tunes a new device.
func (t *Tuner) Tune(d Device) {
	if !t.apply(d) || d.Kind == volume.Disk {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watched[d] = time.Now().Add(watchTime)
	select {
	case t.added <- struct{}{}:
	default:
	}
}

// apply reports whether it has succeeded.
func (t *Tuner) apply(d Device) bool {
	set := t.sys.raiseReadahead
	if d.Kind == volume.Disk {
		set = t.sys.tuneDisk
	}
	err := set(d)
	if !errors.Is(err, fs.ErrNotExist) && t.logOnce.IsNewError(d.number(), err) { // a missing device was just detached
		t.log.WithError(err).WithField("volume", d.VolumeID).Warn("cannot tune volume")
	}
	return err == nil
}

// Run tunes all staged volumes at once and then at each interval, until ctx ends.
func (t *Tuner) Run(ctx context.Context, node Node, interval time.Duration) {
	routine := time.NewTicker(interval)
	defer routine.Stop()
	t.tuneAll(ctx, node)
	var watch <-chan time.Time // nil while no device is watched
	for {
		select {
		case <-ctx.Done():
			return
		case <-routine.C:
			t.tuneAll(ctx, node)
		case <-t.added:
			if watch == nil {
				watch = time.After(watchInterval)
			}
		case <-watch:
			if watch = nil; t.checkWatched(ctx, node) {
				watch = time.After(watchInterval)
			}
		}
	}
}

func (t *Tuner) tuneAll(ctx context.Context, node Node) {
	devices, err := node.Devices(ctx)
	if ctx.Err() == nil && t.logOnce.IsNewError("devices", err) {
		t.log.WithError(err).Warn("cannot list the volumes to tune")
	}
	for _, d := range devices {
		t.apply(d)
	}
}

// checkWatched repairs the watched devices, and reports whether any remain. It tunes through
// tuneAll, because the number of an unstaged volume can belong to another device by now.
func (t *Tuner) checkWatched(ctx context.Context, node Node) bool {
	t.mu.Lock()
	devices := slices.Collect(maps.Keys(t.watched))
	t.mu.Unlock()
	done := map[Device]bool{}
	wasReset := false
	for _, d := range devices {
		reset, err := t.sys.hasKernelReadahead(d)
		done[d], wasReset = reset || err != nil, wasReset || reset // udev resets a device only once
	}
	if wasReset {
		t.tuneAll(ctx, node)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.watched, func(d Device, until time.Time) bool { return done[d] || time.Now().After(until) })
	return len(t.watched) > 0
}
