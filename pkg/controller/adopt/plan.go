package adopt

import (
	"context"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// planFilesystem checks that a filesystem can become a volume. It returns the user properties and
// the native properties to set.
func (a *adoption) planFilesystem(ctx context.Context, uuid string) (marks, native []zfs.Setting, err error) {
	d := a.dataset
	if a.request.FSType != "" || a.request.Block {
		return nil, nil, fault.New(fault.Invalid, "a filesystem type or --block requires protocol iscsi")
	}
	if err := a.checkNotMounted(ctx); err != nil {
		return nil, nil, err
	}
	if err := a.checkMountpoint(ctx); err != nil {
		return nil, nil, err
	}
	p, err := a.baseParams()
	if err != nil {
		return nil, nil, err
	}
	bytes, used := a.request.SizeBytes, d.Bytes("referenced")
	if bytes == 0 {
		bytes = d.Bytes("refquota")
	}
	if a.former != nil && a.request.SizeBytes == 0 && bytes < used {
		// ZFS lets the last write exceed the quota, but refuses to set that quota on a replica.
		bytes = max(used+provision.QuotaSlack, a.former.CreatedBytes)
	}
	if bytes == 0 {
		bytes = min(used+d.Bytes("available"), volume.MaxBytes)
	}
	switch {
	case bytes < used:
		return nil, nil, fault.New(fault.Range, "%s holds %s, more than the requested size of %s: use a larger --size", d.Name, volume.Size(used), volume.Size(bytes))
	case bytes < volume.MinBytes || bytes > volume.MaxBytes:
		return nil, nil, fault.New(fault.Range, "the volume size must be between %s and %s, not %s", volume.Size(volume.MinBytes), volume.Size(volume.MaxBytes), volume.Size(bytes))
	}
	caps := class.CanonicalCaps(p, a.capabilities(volume.MultiNodeMultiWriter))
	if a.former != nil {
		caps = a.former.Caps
	}
	if marks, err = a.volumeSettings(p, caps, uuid, bytes); err != nil {
		return nil, nil, err
	}
	native = a.changedSettings([]zfs.Setting{
		{Name: "refquota", Value: strconv.FormatInt(bytes, 10)},
		{Name: "setuid", Value: "off"}, {Name: "devices", Value: "off"},
	})
	// An expansion raises only the refquota. An import removes the quota by itself, so that it can be undone.
	if quota := d.Bytes("quota"); quota > 0 && a.request.Import == nil {
		native = append(native, zfs.Setting{Name: "quota", Value: "none"})
		a.warn("a refquota of %s replaces the quota of %s, so snapshots no longer count", volume.Size(bytes).Rounded(), volume.Size(quota).Rounded())
	}
	if have, _ := d.Value("canmount"); have != "on" || a.hasNoMountpoint() {
		native = append(native, zfs.Setting{Name: "canmount", Value: "on"})
	}
	// Set sharenfs and sharesmb to "off" on the dataset itself. Otherwise the dataset could
	// inherit these properties and be shared by ZFS.
	for _, share := range []string{"sharenfs", "sharesmb"} {
		if have, own := d.Own(share); !own || have != "off" {
			native = append(native, zfs.Setting{Name: share, Value: "off"})
		}
	}
	return marks, native, nil
}

// checkNotMounted returns an error if the filesystem is mounted on this host.
func (a *adoption) checkNotMounted(ctx context.Context) error {
	dir, mounted, err := a.ad.cfg.Host.MountedAt(ctx, a.dataset.Name)
	if err != nil || !mounted || a.hasOldShare() {
		return err
	}
	var open []string
	for _, e := range a.ad.publisher.Exporters(volume.Filesystem) {
		list, err := e.ListForeign(ctx)
		if err != nil {
			return err
		}
		for _, o := range list {
			if strings.HasPrefix(o.Source+"/", dir+"/") {
				open = append(open, o.Name)
			}
		}
	}
	if len(open) > 0 {
		return fault.New(fault.Precondition, "%s cannot be adopted: it is mounted at %s and exported (%s): remove the export, then run `zfs unmount %s`", a.dataset.Name, dir, report.JoinNames(open), a.dataset.Name)
	}
	return fault.New(fault.Precondition, "%s cannot be adopted: it is mounted at %s: stop the processes that use it, then run `zfs unmount %s`", a.dataset.Name, dir, a.dataset.Name)
}

// checkMountpoint validates a mountpoint that is set on the dataset itself. It rejects a
// path that nodes cannot mount over NFS. It also rejects a path where another dataset is
// mounted, because the two datasets would conflict at the next boot.
func (a *adoption) checkMountpoint(ctx context.Context) error {
	dir, own := a.dataset.Own("mountpoint")
	if !own || a.hasNoMountpoint() {
		return nil
	}
	remedy := "`zfs inherit mountpoint " + a.dataset.Name + "`"
	if err := pool.CheckSharePath(dir); err != nil {
		return fault.New(fault.Precondition, "%s cannot be adopted: %w, for example with %s", a.dataset.Name, err, remedy)
	}
	mounts, err := a.ad.cfg.Host.Mounts(ctx)
	if err != nil {
		return err
	}
	for other, at := range mounts {
		if at == dir && other != a.dataset.Name {
			return fault.New(fault.Precondition, "%s cannot be adopted: its mountpoint %s is already used by dataset %s; run %s", a.dataset.Name, dir, other, remedy)
		}
	}
	return nil
}

// planZvol checks that a zvol can become a volume. It returns the user properties and the native
// properties to set.
func (a *adoption) planZvol(ctx context.Context, uuid string) (marks, native []zfs.Setting, err error) {
	d := a.dataset
	bytes := d.Bytes("volsize")
	if a.request.SizeBytes != 0 && a.request.SizeBytes != bytes {
		return nil, nil, fault.New(fault.Invalid, "cannot resize during adoption: a zvol keeps its size of %s; omit --size and expand the volume later", volume.Size(bytes))
	}
	users, err := a.ad.cfg.Devices.Users(ctx, d.Name)
	if err != nil {
		return nil, nil, fault.New(fault.Precondition, "%s cannot be adopted: cannot inspect its device (%w): check that volmode is not none", d.Name, err)
	}
	if len(users) > 0 && !a.hasOldShare() {
		return nil, nil, fault.New(fault.Precondition, "%s cannot be adopted: it is used by %s: release the device first", d.Name, report.JoinNames(users))
	}
	p, err := a.baseParams()
	if err != nil {
		return nil, nil, err
	}
	p.ZFS = class.Merge(p.ZFS, map[string]string{"volblocksize": strconv.FormatInt(d.Bytes("volblocksize"), 10)})
	if err := p.NormalizeBlocks(); err != nil {
		return nil, nil, err
	}
	caps, err := a.zvolCapabilities(ctx, &p)
	if err != nil {
		return nil, nil, err
	}
	if marks, err = a.volumeSettings(p, caps, uuid, bytes); err != nil {
		return nil, nil, err
	}
	return marks, a.changedSettings([]zfs.Setting{{Name: "volmode", Value: "dev"}}), nil
}

// zvolCapabilities returns the stored form of a zvol's capabilities, and sets the filesystem type
// in p. A former volume keeps both, unless the request says how the zvol is used.
func (a *adoption) zvolCapabilities(ctx context.Context, p *class.Params) (caps []string, err error) {
	switch {
	case a.request.Block && a.request.FSType != "":
		return nil, fault.New(fault.Invalid, "a block volume has no filesystem type")
	case a.request.Block:
	case a.former != nil && a.request.FSType == "":
		return a.former.Caps, nil
	default:
		if p.FSType, err = a.fsTypeOn(ctx); err != nil {
			return nil, err
		}
	}
	return class.CanonicalCaps(*p, a.capabilities(volume.SingleNodeWriter)), nil
}

// fsTypeOn returns the filesystem type on a zvol. It fails if the type is unsupported or
// differs from the request, because nodes would refuse to mount the volume.
func (a *adoption) fsTypeOn(ctx context.Context) (string, error) {
	fsType, what, err := a.ad.cfg.Devices.Filesystem(ctx, a.dataset.Name)
	switch {
	case err != nil:
		return "", err
	case class.CheckFSType(fsType) != nil && a.class != nil:
		return "", fault.New(fault.Precondition, "%s holds %s, but Tarn mounts only ext3, ext4 and xfs: make a new claim, and copy any files", a.dataset.Name, what)
	case class.CheckFSType(fsType) != nil:
		return "", fault.New(fault.Precondition, "%s cannot be adopted as a filesystem: it holds %s; use --block to adopt it as a raw block volume", a.dataset.Name, what)
	case a.request.FSType != "" && a.request.FSType != fsType:
		return "", fault.New(fault.Precondition, "%s cannot be adopted with filesystem type %s: it holds %s", a.dataset.Name, a.request.FSType, what)
	}
	return fsType, nil
}

// capabilities returns those of an imported claim, or else one with the given mode.
func (a *adoption) capabilities(mode volume.AccessMode) (caps []volume.Capability) {
	modes, kind := []volume.AccessMode{mode}, volume.Mount
	if a.request.Import != nil {
		modes = a.request.Import.Modes
	}
	if a.request.Block {
		kind = volume.Block
	}
	for _, m := range modes {
		caps = append(caps, volume.Capability{Type: kind, Mode: m})
	}
	return caps
}
