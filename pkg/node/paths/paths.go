// Package paths restores the missing paths of a node's staged disks, and remembers which remain missing.
// It does not move I/O between paths, which is the job of the kernel.
package paths

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

const (
	// pause separates two passes.
	pause = 3 * time.Second
	// restoreTimeout allows for a login and for the wait for its disk.
	restoreTimeout = time.Minute
	// workers keeps a portal that does not respond from delaying all other volumes.
	workers = 8
)

// Node is the part of the node service that a Keeper uses.
type Node interface {
	// Stages returns the stage records of all volumes.
	Stages() ([]*stagerecord.Stage, error)
	// IsBusy reports whether a call is changing the volume.
	IsBusy(volumeID string) bool
	// RestorePaths does nothing for a stage that is gone or outdated.
	RestorePaths(ctx context.Context, stage *stagerecord.Stage) error
	// MissingPaths returns the portals that a working disk lacks.
	MissingPaths(ctx context.Context, stage *stagerecord.Stage) ([]string, error)
}

// Keeper keeps the paths of one node. It is safe for concurrent use.
type Keeper struct {
	node    Node
	log     logrus.FieldLogger
	logOnce op.LogOnce
	staged  chan struct{}

	mu      sync.Mutex
	missing map[string][]string
}

// New returns a Keeper.
func New(node Node, log logrus.FieldLogger) *Keeper {
	return &Keeper{node: node, log: log, staged: make(chan struct{}, 1), missing: map[string][]string{}}
}

// Missing returns the portals that each volume lacked at its last check. It omits complete volumes.
func (k *Keeper) Missing() map[string][]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.missing)
}

// Notify must be called after a stage record was saved. It does not block.
func (k *Keeper) Notify(stage *stagerecord.Stage) {
	if stage.Target.NeedsPathKeeper() {
		select {
		case k.staged <- struct{}{}:
		default:
		}
	}
}

// Run restores paths until ctx ends. While no staged volume needs that, it only waits for Notify.
func (k *Keeper) Run(ctx context.Context) {
	for {
		if !k.pass(ctx) {
			select {
			case <-k.staged:
			case <-ctx.Done():
			}
		}
		if !retry.Sleep(ctx, pause) {
			return
		}
	}
}

// pass checks each volume once, and reports whether another pass is needed.
func (k *Keeper) pass(ctx context.Context) bool {
	const subject = "records"
	stages, err := k.node.Stages()
	if k.logOnce.IsNewError(subject, err) {
		k.log.WithError(err).Warn("cannot list the volumes whose paths to restore")
	}
	if err != nil {
		return true
	}
	newest := map[string]*stagerecord.Stage{} // a volume can have an outdated record at another staging path
	for _, s := range stages {
		if other := newest[s.VolumeID]; s.Target.NeedsPathKeeper() && (other == nil || other.Generation < s.Generation) {
			newest[s.VolumeID] = s
		}
	}
	current := map[string]bool{}
	var group errgroup.Group
	group.SetLimit(workers)
	for id, stage := range newest {
		current[id] = true
		group.Go(func() error { k.keep(ctx, stage); return nil })
	}
	_ = group.Wait() // keep logs its errors
	k.logOnce.Retain(current)
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.missing, func(id string, _ []string) bool { return !current[id] })
	return len(current) > 0
}

func (k *Keeper) keep(ctx context.Context, stage *stagerecord.Stage) {
	limited, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	err := k.node.RestorePaths(limited, stage)
	if k.node.IsBusy(stage.VolumeID) || ctx.Err() != nil {
		return // a call may be adding or removing paths
	}
	portals, readErr := k.node.MissingPaths(ctx, stage)
	if readErr == nil {
		k.setMissing(stage.VolumeID, portals)
	}
	if err := errors.Join(err, readErr); k.logOnce.IsNewError(stage.VolumeID, err) {
		k.log.WithError(err).WithField("volume", stage.VolumeID).Warn("cannot restore paths")
	}
}

func (k *Keeper) setMissing(volumeID string, portals []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(portals) == 0 {
		delete(k.missing, volumeID)
		return
	}
	if k.missing[volumeID] == nil {
		k.log.WithFields(logrus.Fields{"volume": volumeID, "portals": portals}).Warn("volume lacks paths")
	}
	k.missing[volumeID] = portals
}
