package localaccess

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/datapath/local/localmount"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// restartTime is how long a new publication waits for a node service that has run on this machine before.
const restartTime = 10 * time.Second

// Local manages the local access to the volumes of this host.
type Local struct {
	// IsOnlyWay is true on a host with localOnly.
	IsOnlyWay bool
	Grants    grant.Store
	Machine   Machine
	// CanDisableSnapdir is like the function of package zfs. If it is nil, snapdir stays unchanged.
	CanDisableSnapdir func() (bool, error)
	// Saver is set by the controller.
	Saver Saver
}

// Saver is writeback.Saver.
type Saver interface {
	Save(ctx context.Context, p *pool.Pool, r *record.Volume, flush func() (wasRefused bool, err error)) error
}

// IsLocalOnly reports whether this host serves no other node.
func (l *Local) IsLocalOnly() bool { return l != nil && l.IsOnlyWay }

// IsWanted reports whether a volume should be local wherever that is possible.
func (l *Local) IsWanted(r *record.Volume) bool {
	return l != nil && (l.IsOnlyWay || r.Policy.LocalAccess)
}

// Choose returns the way for a new publication. A local-only host returns an error instead of the network.
func (l *Local) Choose(ctx context.Context, p *pool.Pool, r *record.Volume, node volume.NodeID, c volume.Capability) (record.Way, error) {
	if !l.IsWanted(r) {
		return record.Way{}, nil
	}
	why, err := l.obstacle(p, r, c), error(nil)
	if why == "" {
		why, err = l.nodeObstacle(ctx, node)
	}
	switch {
	case err != nil:
		return record.Way{}, err
	case why == "":
		host, err := l.hostOf(r)
		return record.Way{Host: host}, err
	case l.IsOnlyWay:
		return record.Way{}, fault.New(fault.Precondition, "the storage host has localOnly, but volume %s would need the network, because %s: change that, or turn localOnly off", r.ID, why)
	}
	return record.Way{WhyNetwork: why}, nil
}

func (l *Local) obstacle(p *pool.Pool, r *record.Volume, c volume.Capability) string {
	switch {
	case c.Mode.MultiNode() && !l.IsOnlyWay: // flock(2) succeeds locally and over NFS at the same time
		return "its access mode allows several nodes"
	case p.Failover != nil:
		return "its pool has failover, which a local mount cannot follow"
	case r.Params.Kind() == volume.Disk:
		return l.Machine.Obstacle(volume.Disk)
	case cmp.Or(r.Params.Squash, "none") != "none":
		return "only NFS can squash users"
	case path.Base(p.MountpointOf(r)) != r.ID.Component: // zfs.Mountpoints could confuse it with the mount of a pod
		return "its mountpoint does not end with its name"
	}
	if err := localmount.CheckOptions(r.Params.MountOptionsOf(c)); err != nil {
		return err.Error()
	}
	return l.Machine.Obstacle(volume.Filesystem)
}

func (l *Local) nodeObstacle(ctx context.Context, node volume.NodeID) (string, error) {
	wait, cancel := context.WithTimeout(ctx, restartTime)
	defer cancel()
	for range (retry.Backoff{First: 50 * time.Millisecond, Max: time.Second}).Attempts(wait) {
		nodes, err := l.Grants.Nodes()
		if isRunning, hasRun := nodes[node.String()]; isRunning || err != nil {
			return "", err
		} else if !hasRun {
			return "node " + node.Name + " is not the storage host", nil
		}
	}
	return "the node service of " + node.Name + " was not running", ctx.Err()
}

// hostOf returns the value of record.Way.Host. A promotion changes it even on the same machine.
func (l *Local) hostOf(r *record.Volume) (string, error) {
	id, err := l.Machine.ID()
	sum := sha256.Sum256([]byte(id + "/" + r.ExportID))
	return hex.EncodeToString(sum[:8]), err
}

// Nodes returns the names of the nodes that could use a pool locally, including any whose service is restarting.
func (l *Local) Nodes(p *pool.Pool) ([]string, error) {
	names := []string{}
	if l == nil || p.Failover != nil {
		return names, nil
	}
	nodes, err := l.Grants.Nodes()
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		name, _, _ := strings.Cut(id, "@")
		names = append(names, name)
	}
	return slices.Compact(names), err
}

// Describe returns the way that is in use, and its reason.
func (l *Local) Describe(r *record.Volume) report.Access {
	if node := r.LocalNode(); node != "" {
		return report.Access{Way: report.WayLocal, Reason: "node " + node + " is the storage host"}
	}
	if len(r.Publications) == 0 || !l.IsWanted(r) {
		return report.Access{}
	}
	return report.Access{Way: report.WayNetwork, Reason: cmp.Or(r.Publications[r.Nodes()[0]].WhyNetwork, "it was attached before it had local access")}
}
