package app

import (
	"context"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/attach"
	"github.com/tarn-csi/tarn/pkg/attach/iscsi"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/ephemeral"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// nodeState lists this host's iSCSI sessions, staged volumes and ephemeral volumes. If the
// storage host is also a node, the controller searches these lists for orphans.
type nodeState struct {
	attached func(context.Context) ([]attach.Attachment, error)
	naming   volume.IQNScheme
	// dir is the directory of the stage records. It is "" if this process does not run the node
	// service. pods is the directory of the ephemeral volume records, which can be written by a
	// separate node process.
	dir, pods string
}

func newNodeState(c config.Config, naming volume.IQNScheme, runner *run.Runner) orphan.NodeState {
	l := nodeState{naming: naming, pods: ephemeralDir(c)}
	if c.Mode != config.All {
		return l
	}
	l.dir = filepath.Join(c.StateDir, "node")
	if c.Serves(volume.ISCSI) {
		l.attached = iscsi.New(runner, iscsi.Config{}).Attachments
	}
	return l
}

// Sessions maps the target IQN of each iSCSI session to its volume UUID. It skips targets
// that do not belong to this Tarn instance.
func (l nodeState) Sessions(ctx context.Context) (map[string]string, error) {
	if l.attached == nil {
		return nil, nil
	}
	list, err := l.attached(ctx)
	if err != nil {
		return nil, err
	}
	sessions := map[string]string{}
	for _, a := range list {
		if uuid, ours := l.naming.UUID(a.IQN); ours {
			sessions[a.IQN] = uuid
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
	records, err := node.ListStaged(l.dir)
	if err != nil {
		return nil, err
	}
	staged := map[string]string{}
	for _, r := range records {
		staged[r.StagingPath] = r.VolumeID
	}
	return staged, nil
}
