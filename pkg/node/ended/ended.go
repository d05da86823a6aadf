// Package ended disconnects the disks whose publication has ended while the node was paused or cut off. Their I/O would
// otherwise wait for the whole outage, and their pods could not end.
//
// It acts only on the statement of a storage host. A refused login proves nothing, because a host that is starting
// refuses logins too.
package ended

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// Interval is the pause between two calls of Watcher.Check.
	Interval = 5 * time.Second
	// severTimeout allows for a logout from a server that does not respond.
	severTimeout = time.Minute
)

// Node is the part of the node service that a Watcher uses.
type Node interface {
	// LostDisks returns the stage records of the disks that have sessions, but no working one.
	LostDisks(ctx context.Context) ([]*stagerecord.Stage, error)
	// Sever disconnects the disk of a stage for good.
	Sever(ctx context.Context, stage *stagerecord.Stage) error
}

// Watcher watches the disks of one node.
type Watcher struct {
	Node     Node
	NodeName string
	// Ask returns those accesses to the disks of a pool that its host reports as ended. It returns none if no host answers.
	Ask func(ctx context.Context, pool string, accesses []volume.Access) []volume.Access
	Log logrus.FieldLogger
}

// Check disconnects each lost disk whose publication has ended. It contacts no host while all disks work.
func (w Watcher) Check(ctx context.Context) error {
	lost, err := w.Node.LostDisks(ctx)
	byPool := map[string][]volume.Access{}
	for _, stage := range lost {
		byPool[stage.Pool()] = append(byPool[stage.Pool()], w.accessOf(stage))
	}
	for pool, accesses := range byPool {
		ended := w.Ask(ctx, pool, accesses)
		for _, stage := range lost {
			if stage.Pool() == pool && slices.Contains(ended, w.accessOf(stage)) {
				err = errors.Join(err, w.sever(ctx, stage))
			}
		}
	}
	return err
}

func (w Watcher) accessOf(stage *stagerecord.Stage) volume.Access {
	return volume.Access{VolumeID: stage.VolumeID, Serial: stage.Target.Serial, Node: w.NodeName, Publication: stage.Target.Publication}
}

func (w Watcher) sever(ctx context.Context, stage *stagerecord.Stage) error {
	ctx, cancel := context.WithTimeout(ctx, severTimeout)
	defer cancel()
	w.Log.WithField("volume", stage.VolumeID).Warn("disconnecting a disk whose publication has ended")
	return w.Node.Sever(ctx, stage)
}
