package localaccess

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// grantOf describes a volume, even a damaged one. The result lacks the import.
func grantOf(p *pool.Pool, r *record.Volume) grant.Grant {
	g := grant.Grant{VolumeID: r.ID.String(), Dataset: r.Dataset.Name, Serial: r.ExportID, Protocol: r.Params.Protocol, Node: r.LocalNode()}
	g.ReadOnly = r.Publications[g.Node].IsReadOnly()
	if r.Params.Kind() != r.DatasetKind() {
		g.Protocol = r.DatasetKind().Protocols()[0]
	}
	if !g.IsDisk() {
		g.Mountpoint = p.MountpointOf(r)
	}
	return g
}

// Contact returns the keys of the publish context that replace those of the protocol.
func Contact(p *pool.Pool, r *record.Volume) map[string]string {
	g := grantOf(p, r)
	return volume.PublishContext{Dataset: g.Dataset, Serial: g.Serial, Share: g.Mountpoint}.Contact()
}

// Grant lets the node of a local publication mount the volume. It is cheap if the grant exists.
func (l *Local) Grant(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	old, exists, err := l.Grants.Get(r.ID.String())
	if err != nil {
		return err
	}
	g := grantOf(p, r)
	if g.Import, err = l.Machine.ImportID(g.Dataset); err != nil || g == old {
		return err
	}
	if exists { // its users could have other rights
		err = l.Machine.Release(ctx, g)
	}
	if err == nil && g.IsDisk() {
		err = l.Machine.PrepareDisk(ctx, g, class.SizeOf(r.Dataset))
	}
	if err != nil {
		return err
	}
	return l.Grants.Put(g)
}

// IsGranted reports whether the node of a local publication has its grant.
func (l *Local) IsGranted(r *record.Volume) bool {
	if l == nil {
		return false
	}
	g, _, err := l.Grants.Get(r.ID.String())
	return err == nil && g.Import != "" && g.Serial == r.ExportID && g.Node == r.LocalNode()
}

// HasGrant reports whether a local use has begun since the boot, and was not ended. An unreadable grant counts.
func (l *Local) HasGrant(r *record.Volume) bool {
	if l == nil {
		return false
	}
	_, exists, err := l.Grants.Get(r.ID.String())
	return exists || err != nil
}

// IsFromOtherHost reports whether a volume has a local publication from before its pool changed hosts.
func (l *Local) IsFromOtherHost(p *pool.Pool, r *record.Volume) (bool, error) {
	node := r.LocalNode()
	if node == "" || l == nil || p.Failover != nil {
		return node != "", nil
	}
	host, err := l.hostOf(r)
	return r.Publications[node].Host != host && !l.IsGranted(r), err // the grant outlasts a change of the host name
}

// MayHaveUsers reports whether a process on this host could be using a volume. It is also true if that would
// take the loss of both the publication and the grant.
func (l *Local) MayHaveUsers(r *record.Volume) bool {
	switch {
	case l == nil:
		return false
	case r.LocalNode() != "" || l.HasGrant(r):
		return true
	}
	isPublishedRemotely := len(r.Publications) > 0 && r.Err == nil
	if !l.IsWanted(r) || isPublishedRemotely || record.IsUnused(r.Dataset) {
		return false
	}
	wouldBeLocal := l.IsOnlyWay || isForOneNode(r)
	return wouldBeLocal
}

func isForOneNode(r *record.Volume) bool {
	return r.Err != nil || slices.ContainsFunc(r.Request.Capabilities, func(text string) bool {
		c, _ := volume.ParseCapability(text)
		return !c.Mode.MultiNode()
	})
}

// described prefers the stored grant, because a standby has lost its mount points.
func (l *Local) described(p *pool.Pool, r *record.Volume) grant.Grant {
	if g, _, err := l.Grants.Get(r.ID.String()); err == nil && g.Dataset == r.Dataset.Name && g.IsDisk() == (r.DatasetKind() == volume.Disk) {
		return g
	}
	return grantOf(p, r)
}

// Release ends any local use of a volume, or fails with the names of its users. With force, it kills them.
func (l *Local) Release(ctx context.Context, p *pool.Pool, r *record.Volume, force bool) error {
	if !l.MayHaveUsers(r) {
		return nil
	}
	g, release := l.described(p, r), l.Machine.Release
	if force {
		release = l.Machine.Evict
	}
	if err := release(ctx, g); err != nil {
		return err
	}
	return l.saveWrites(ctx, p, r, g)
}

// saveWrites runs after the last writer has gone. It leaves a standby unchanged, whose writes are outdated anyway.
func (l *Local) saveWrites(ctx context.Context, p *pool.Pool, r *record.Volume, g grant.Grant) error {
	if g.IsDisk() || p.ImportState().Role.IsStandby {
		return nil
	}
	return l.Saver.Save(ctx, p, r, func() (bool, error) { return l.Machine.Flush(g) })
}

// CheckUnused fails while anything on this host keeps a volume mounted or open, apart from the users of a dataset's
// own mount point. It changes nothing.
func (l *Local) CheckUnused(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if !l.MayHaveUsers(r) || r.Dataset.KeyMissing() { // ZFS unloads no key that is in use
		return nil
	}
	users, err := l.Machine.Users(ctx, l.described(p, r))
	if len(users) > 0 {
		return fault.New(fault.Precondition, "volume %[1]s is still in use on the storage host by %[2]s: stop that, or end a pod with `tarn unpublish --force %[1]s NODE`", r.ID, volume.ShortList(users))
	}
	return err
}

// EnsureNoWriter prepares a volume for an export. It removes no mount unless a record shows a local use, because
// the mount could be an administrator's.
func (l *Local) EnsureNoWriter(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if r.LocalNode() != "" || l.HasGrant(r) {
		return l.Release(ctx, p, r, false)
	}
	if !l.MayHaveUsers(r) {
		return nil
	}
	g := l.described(p, r)
	writers, err := l.Machine.Writers(ctx, g)
	if len(writers) > 0 {
		return fence.InUseError(g, writers)
	}
	return err
}

// EnsureUnused is like EnsureNoWriter, but prepares a volume for its deletion. ZFS cannot destroy a dataset that
// a reader keeps mounted.
func (l *Local) EnsureUnused(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if r.LocalNode() != "" || l.HasGrant(r) {
		if err := l.Release(ctx, p, r, false); err != nil {
			return err
		}
	}
	return l.CheckUnused(ctx, p, r)
}
