package replica

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// admit returns an error unless a sender may overwrite this host's copy.
func (p *Pool) admit(ctx context.Context, l local, sender state) error {
	if err := sender.checkVersion("sender"); err != nil {
		return err
	}
	refuse := func(format string, args ...any) error { return fault.New(fault.Precondition, format, args...) }
	own, theirs := l.role, sender.Role
	switch {
	case !sender.IsActive || !volume.ValidUUID(theirs.ID) || sender.ParentGUID == "":
		return refuse("the sender does not have an active copy of pool %s", p.Name)
	case l.importID == "":
		return refuse("the receiver's ZFS pool %s is not imported: for a failover pair, name the active host from `tarn ha status`; otherwise import it", zfs.PoolOf(p.Parent))
	case !l.exists():
	case own.ID != theirs.ID:
		tree, err := p.tree(ctx)
		hasData := slices.ContainsFunc(tree, func(e *manifest.Entry) bool { return !e.IsContainer() })
		wasNeverCopied := l.isActive() && own.Synced.IsZero() && own.Term == 0
		switch {
		case err != nil:
			return err
		case !hasData && wasNeverCopied:
			// An empty pool has no data to lose.
		case own.ID == "":
			return refuse("the receiver's parent %s is not empty: configure a parent that does not exist yet", p.Parent)
		default:
			return refuse("the receiver's parent %s has another pool with the name %s: see `tarn pool status` on the sender", p.Parent, p.Name)
		}
	case own.Supersedes(theirs.Lineage):
		return refuse("the receiver has a later generation of pool %s than the sender", p.Name)
	case l.isActive() && !theirs.Supersedes(own.Lineage):
		return refuse("both hosts have an active copy of pool %[1]s: "+chooseActive, p.Name)
	case mayBeNewer(own, sender):
		return refuse("the standby of pool %[1]s may be newer than the sender, which can be a restored backup: "+chooseCopy, p.Name)
	}
	identity := p.Served.Identity()
	for _, name := range slices.Sorted(maps.Keys(identity)) {
		if value, known := sender.Identity[name]; known && value != identity[name] {
			return refuse("the receiver's %s is %q, but the sender has %q: give both hosts the same settings and keys", name, identity[name], value)
		}
	}
	return nil
}

// following returns the role of a standby that follows an admitted sender.
func following(l local, sender state, host netip.Addr) record.Role {
	role := l.role
	if l.isActive() {
		role = demoted(l, role.Lineage)
	}
	switch {
	case role.ID != "" && sender.Role.Generation > role.Generation:
		role.HasDiverged, role.Handover = true, record.Handover{}
	case role.Handover.To != "":
		role.Handover = record.Handover{From: role.Handover.From, To: sender.PoolGUID}
	}
	if !manifest.HasReached(sender.Role.Rounds, role.Round) {
		role.Round = ""
	}
	role.IsStandby, role.Lineage, role.FinalRound = true, sender.Role.Lineage, ""
	role.Source, role.SourceRevision, role.Host, role.Mountpoint = sender.ParentGUID, sender.Role.Revision, host.String(), sender.Mountpoint
	return role
}

// demoted returns the role of an active copy that another copy has replaced without a final round.
func demoted(l local, lineage record.Lineage) record.Role {
	return record.Role{IsStandby: true, Revision: l.role.Revision, Lineage: lineage, Mountpoint: l.mountpoint(), HasDiverged: true}
}

// checkMountpoint returns an error if the copy would hide other data at the given mount point.
func (p *Pool) checkMountpoint(ctx context.Context, mountpoint string) error {
	if !path.IsAbs(mountpoint) {
		return nil
	}
	mounts, err := p.cfg.ZFS.Mounts(ctx)
	for _, dataset := range slices.Sorted(maps.Keys(mounts)) {
		if strings.HasPrefix(mounts[dataset]+"/", mountpoint+"/") && !strings.HasPrefix(dataset+"/", p.Parent+"/") {
			return fault.New(fault.Precondition, "the copy needs the mount point %s, but %s is mounted at %s: give that dataset another mount point", mountpoint, dataset, mounts[dataset])
		}
	}
	return err
}

// checkReady returns an error if this host could not serve the volumes of its copy.
func (p *Pool) checkReady(ctx context.Context, l local, volumes []*record.Volume) error {
	return errors.Join(p.checkMountpoints(ctx, l, volumes), p.Served.CheckReady(ctx, volumes))
}

func (p *Pool) checkMountpoints(ctx context.Context, l local, volumes []*record.Volume) error {
	err := p.checkMountpoint(ctx, l.role.Mountpoint)
	for _, r := range volumes {
		dir, _ := r.Dataset.Own(volume.PropMountpoint)
		err = errors.Join(err, p.checkMountpoint(ctx, dir))
	}
	return err
}

// checkSubscribed returns an error unless the nodes follow this host's directory.
func (p *Pool) checkSubscribed(nodes []string) error {
	subscribers := p.Served.Subscribers()
	if missing := slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return slices.Contains(subscribers, n) }); len(missing) > 0 {
		return fault.New(fault.Precondition, "these nodes do not know the target: %s; give them the current list of hosts, and let their pods start", strings.Join(missing, ", "))
	}
	return nil
}

func nodesOf(volumes []*record.Volume) (nodes []string) {
	for _, r := range volumes {
		nodes = append(nodes, r.NetworkNodes()...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}
