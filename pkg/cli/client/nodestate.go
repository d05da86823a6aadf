package client

import (
	"context"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/ephemeral"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// nodeState lists this host's sessions, staged volumes and ephemeral volumes. If the
// storage host is also a node, the controller searches these lists for orphans.
type nodeState struct {
	// attachers is nil if this process does not run the node service.
	attachers func() (map[string]attach.Attacher, error)
	// dir is the directory of the stage records. It is "" if this process does not run the node
	// service. pods is the directory of the ephemeral volume records, which can be written by a
	// separate node process.
	dir, pods string
}

func newNodeState(c config.Config, runner *run.Runner) orphan.NodeState {
	l := nodeState{pods: assemble.EphemeralDir(c)}
	if c.Mode == config.All {
		l.dir = filepath.Join(c.StateDir, "node")
		l.attachers = func() (map[string]attach.Attacher, error) { return assemble.Attachers(c, c.NodeName, runner) }
	}
	return l
}

// Sessions maps the key of each attached target of this Tarn instance to its volume's UUID.
func (l nodeState) Sessions(ctx context.Context) (map[string]string, error) {
	if l.attachers == nil {
		return nil, nil
	}
	attachers, err := l.attachers()
	if err != nil {
		return nil, err
	}
	sessions := map[string]string{}
	for _, a := range attachers {
		disks, isDisk := a.(attach.DiskAttacher)
		if !isDisk {
			continue
		}
		list, err := disks.Attachments(ctx)
		if err != nil {
			return nil, err
		}
		for _, found := range list {
			sessions[found.Target.Key()] = found.Target.Serial
		}
	}
	return sessions, nil
}

// Pods returns the ephemeral volumes that have a record on this host.
func (l nodeState) Pods(context.Context) (map[string]bool, bool, error) {
	return ephemeral.Volumes(l.pods)
}

// Staged returns the IDs of the staged volumes, by staging path.
func (l nodeState) Staged(context.Context) (map[string]string, error) {
	if l.dir == "" {
		return nil, nil
	}
	records, err := stagerecord.ListStaged(l.dir)
	if err != nil {
		return nil, err
	}
	staged := map[string]string{}
	for _, r := range records {
		staged[r.StagingPath] = r.VolumeID
	}
	return staged, nil
}
