// Package local attaches the volumes of the machine on which the node runs. There is no session, so a volume counts as
// attached while the controller grants it.
package local

import (
	"cmp"
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Attacher implements attach.Granter, attach.DiskRecognizer and attach.Severer for filesystems and disks.
type Attacher struct {
	// Node is the name of this node.
	Node  string
	Fence fence.Fence
}

// Parse implements attach.Attacher. The caller must add the VolumeID.
func (Attacher) Parse(publishContext map[string]string) (attach.Target, volume.CHAPMode, error) {
	c, err := volume.ParsePublishContext(publishContext)
	return attach.Target{Dataset: c.Dataset, Serial: c.Serial, Share: c.Share, ReadOnly: c.ReadOnly}, volume.CHAPNone, err
}

// Granted returns the protocol and the target of a volume. Both are empty without a grant.
func (a Attacher) Granted(volumeID string) (protocol string, t attach.Target, err error) {
	g, _, err := a.Fence.Grants.Get(volumeID)
	return g.Protocol, targetOf(g), err
}

func targetOf(g grant.Grant) attach.Target {
	return attach.Target{VolumeID: g.VolumeID, Dataset: g.Dataset, Serial: g.Serial, Share: g.Mountpoint, ReadOnly: g.ReadOnly}
}

// check returns fault.Precondition unless a grant is current and allows exactly this use.
func (a Attacher) check(g grant.Grant, t attach.Target) error {
	current, err := zfs.ImportID(t.Dataset)
	isCurrent := g.Import != "" && g.Import == current && g.Node == a.Node
	isSameVolume := g.Dataset == t.Dataset && g.Serial == t.Serial
	isSameUse := g.Mountpoint == t.Share && g.ReadOnly == t.ReadOnly
	isGranted := isCurrent && isSameVolume && isSameUse
	if err != nil || isGranted {
		return err
	}
	return fault.New(fault.Precondition, "no controller on this machine grants local access to volume %s: wait until the controller has started, or publish the volume again", t.VolumeID)
}

// WhileGranted implements attach.Granter.
// An orchestrator can repeat a publish context long after the volume has gone to another node.
func (a Attacher) WhileGranted(ctx context.Context, t attach.Target, fn func() error) error {
	return a.Fence.Grants.Use(ctx, t.VolumeID, func(g grant.Grant) error {
		if err := a.check(g, t); err != nil {
			return err
		}
		return fn()
	})
}

// Reachable implements attach.Attacher.
func (a Attacher) Reachable(_ context.Context, t attach.Target) error {
	g, _, err := a.Fence.Grants.Get(t.VolumeID)
	return cmp.Or(err, a.check(g, t))
}

// Attach returns the dataset of a filesystem, or the device of a zvol.
func (Attacher) Attach(ctx context.Context, t attach.Target, _ *chap.Credentials) (attach.Device, error) {
	if t.Share != "" {
		return attach.Device{Path: t.Dataset}, nil
	}
	d, err := zvoldev.Open(ctx, t.Dataset)
	if err != nil {
		return attach.Device{}, fault.New(fault.Unavailable, "cannot open the zvol of volume %s: %w", t.VolumeID, err)
	}
	return attach.Device{Path: d.Path, Major: d.Major, Minor: d.Minor}, d.Close()
}

// Find implements attach.Attacher.
func (a Attacher) Find(ctx context.Context, t attach.Target) (attach.Device, bool, error) {
	if err := a.Reachable(ctx, t); errors.Is(err, fault.Precondition) {
		return attach.Device{}, false, nil
	} else if err != nil {
		return attach.Device{}, false, err
	}
	d, err := a.Attach(ctx, t, nil)
	return d, err == nil, err
}

// IsDiskOf reads the name of the zvol, because another one gets its number after the volume's deletion.
func (Attacher) IsDiskOf(t attach.Target, major, minor int) bool {
	if major == 0 {
		return false
	}
	dataset, err := zvoldev.DatasetAt(context.Background(), uint32(major), uint32(minor))
	return err == nil && dataset == t.Dataset
}

// UnmountBesideReaders calls the fence's method of that name. It does nothing for a volume without a grant.
func (a Attacher) UnmountBesideReaders(ctx context.Context, volumeID, path string) (isUnmounted bool, _ error) {
	g, exists, err := a.Fence.Grants.Get(volumeID)
	if err != nil || !exists {
		return false, err
	}
	return a.Fence.UnmountBesideReaders(ctx, g, path)
}

// Detach does nothing, because the controller flushes the volume before it ends the grant.
func (Attacher) Detach(context.Context, attach.Target) error { return nil }

// Rescan opens a zvol, which makes the kernel read its size.
func (a Attacher) Rescan(ctx context.Context, t attach.Target) error {
	_, err := a.Attach(ctx, t, nil)
	return err
}

// Ready always succeeds, because a node needs no program or module for local access.
func (Attacher) Ready(context.Context) error { return nil }

// Sever kills the users of a volume whose standby was promoted. The node can learn of that before the controller.
func (a Attacher) Sever(ctx context.Context, t attach.Target) error {
	g, _, err := a.Fence.Grants.Get(t.VolumeID)
	if err != nil || g.Serial != t.Serial {
		return err
	}
	return a.Fence.Evict(ctx, g)
}
