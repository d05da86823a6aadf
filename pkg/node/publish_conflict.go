package node

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// isBindReadOnly reports whether the mount point itself has the "ro" flag.
func isBindReadOnly(i mount.Info) bool { return slices.Contains(i.Options, "ro") }

// deletedSuffix marks a bind mount whose source was removed. The kernel appends it to the
// root field of the mount's entry in mountinfo. See proc(5) and fs/d_path.c.
const deletedSuffix = "//deleted"

// isPublicationMount reports whether i is the bind mount that rec describes.
func (s *Service) isPublicationMount(i mount.Info, rec *stagerecord.Publish) bool {
	if rec.Boot != s.boot {
		return false
	}
	if !rec.IsBlock() {
		// Compare the filesystem type in addition to the device number. Filesystems without a disk,
		// such as NFS, get a temporary device number that the kernel can reuse for an unrelated
		// mount.
		areBothNFS := volume.IsNFSFilesystem(i.FSType) && rec.FSType == fsTypeNFS
		isSameType := i.FSType == rec.FSType || areBothNFS
		isSameDevice := i.Major == rec.Major && i.Minor == rec.Minor
		return isSameType && isSameDevice && i.Root == rec.Root
	}
	if !isDeviceBind(i) {
		return false
	}
	major, minor, err := s.host.DeviceNumber(i.Target)
	return err == nil && major == rec.Major && minor == rec.Minor
}

// checkExistingPublish compares the mounts at the target path with the request. It returns
// true if they match, and an error if they conflict. It returns false without an error if
// the volume's mount is stale or the volume is mounted there more than once. In that case
// the caller must recreate the mount.
func (s *Service) checkExistingPublish(pub *publication, old *stagerecord.Publish, mounts []mount.Info) (done bool, err error) {
	for _, i := range mounts {
		switch {
		case old != nil && s.isPublicationMount(i, old):
		case s.isPublicationMount(i, &pub.Publish):
		case s.isVolumeMount(i, pub.staged), s.isVolumeDeviceBind(i, pub.staged):
		case fence.IsPlaceholder(i):
		default:
			return false, s.targetInUseError(pub, i)
		}
	}
	top := mounts[len(mounts)-1]
	if fence.IsPlaceholder(top) { // old describes an earlier attachment
		return false, nil
	}
	live := s.isPublicationMount(top, &pub.Publish) && !strings.HasSuffix(top.Root, deletedSuffix)
	sameAccess := pub.IsBlock() || isBindReadOnly(top) == pub.bindReadOnly
	switch {
	case old != nil && old.ConflictingField(&pub.Publish) != "":
		return false, s.publishConflictError(pub, old.ConflictingField(&pub.Publish))
	case old == nil && pub.IsBlock() != isDeviceBind(top):
		return false, s.publishConflictError(pub, "access type")
	case old == nil && live && !sameAccess:
		return false, s.publishConflictError(pub, "readonly")
	}
	return live && sameAccess && len(abovePlaceholder(mounts)) == 1, nil
}

func (s *Service) publishConflictError(pub *publication, field string) error {
	return fault.New(fault.Exists, "volume %s is published at %s with a different %s setting: unpublish it first", pub.VolumeID, pub.TargetPath, field)
}

// targetInUseError returns the error for an occupied target path. The message says which
// volume or other filesystem is mounted there.
func (s *Service) targetInUseError(pub *publication, i mount.Info) error {
	all, err := s.records.ListPublishesAt(pub.TargetPath)
	if err != nil {
		return err
	}
	for _, other := range all {
		if s.isPublicationMount(i, other) {
			return fault.New(fault.Exists, "volume %s is published at %s: unpublish it first", other.VolumeID, pub.TargetPath)
		}
	}
	return fault.New(fault.Exists, "target path %s already has a %s mount of %s, which is not volume %s: unmount the path, or publish elsewhere", pub.TargetPath, i.FSType, i.Source, pub.VolumeID)
}

// checkOtherPublications returns an error if the volume is published at another target path
// with a conflicting access mode or read-only setting. It also clears a stale read-only flag
// on the device.
//
// The check considers only target paths that have both a publish record and a mount. A mount
// without a record is ignored, because the kubelet creates its own bind mounts of target
// paths.
func (s *Service) checkOtherPublications(ctx context.Context, pub *publication) error {
	others, stale, err := s.listOtherPublications(ctx, &pub.Publish)
	if err != nil {
		return err
	}
	for _, o := range others {
		if hasEnded(o, pub.staged) {
			continue
		}
		strictest := pub.Mode
		if !o.Mode.MultiTarget() {
			strictest = o.Mode
		}
		switch {
		case !strictest.MultiTarget():
			return fault.New(fault.Precondition, "volume %s is published at %s, and its access mode (%s) allows only one target path: unpublish it there first",
				pub.VolumeID, o.TargetPath, strictest)
		case pub.IsBlock() && pub.ReadOnly != o.ReadOnly:
			return fault.New(fault.Precondition,
				"block volume %s is published at %s with a different readonly setting, which applies to the whole device: unpublish it there first", pub.VolumeID, o.TargetPath)
		case pub.Mode == volume.SingleNodeWriter && o.Mode == pub.Mode && pub.ReadOnly != o.ReadOnly:
			return fault.New(fault.Precondition, "volume %s is published at %s with readonly=%t, and access mode %s requires the same readonly setting at every target path: use that setting, or unpublish it there first",
				pub.VolumeID, o.TargetPath, o.ReadOnly, o.Mode)
		}
	}
	needsWritableDevice := pub.IsBlock() && !pub.ReadOnly && !pub.staged.WriteProtected
	wasLeftReadOnly := slices.ContainsFunc(stale, func(o *stagerecord.Publish) bool { return o.DeviceReadOnly })
	if needsWritableDevice && wasLeftReadOnly {
		// An unpublish was interrupted after the unmount and left the device read-only.
		return s.host.SetReadOnly(ctx, pub.source, false)
	}
	return nil
}

// listOtherPublications returns two lists of the volume's publish records. The first list
// has the records that are mounted at a path other than rec.TargetPath. The second list has
// the stale records, whose mount no longer exists.
func (s *Service) listOtherPublications(ctx context.Context, rec *stagerecord.Publish) (others, stale []*stagerecord.Publish, err error) {
	all, err := s.records.ListPublishes(rec.VolumeID)
	if err != nil {
		return nil, nil, err
	}
	for _, o := range all {
		mounts, err := s.mounter.At(ctx, o.TargetPath)
		if err != nil {
			return nil, nil, err
		}
		switch {
		case !slices.ContainsFunc(mounts, func(i mount.Info) bool { return s.isPublicationMount(i, o) }):
			stale = append(stale, o)
		case o.TargetPath != rec.TargetPath:
			others = append(others, o)
		}
	}
	return others, stale, nil
}

// restoreDeviceWrites makes a block device writable again after a read-only publication has
// ended. It does nothing if the volume is still published read-only at another target path,
// or if the disk is detached.
func (s *Service) restoreDeviceWrites(ctx context.Context, rec *stagerecord.Publish) error {
	if !rec.DeviceReadOnly {
		return nil
	}
	others, _, err := s.listOtherPublications(ctx, rec)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(others, func(o *stagerecord.Publish) bool { return o.DeviceReadOnly }) {
		return nil
	}
	staged, err := s.records.ListStages(rec.VolumeID)
	if err != nil {
		return err
	}
	for _, st := range staged {
		if d, attached, err := s.findDevice(ctx, st); err != nil {
			return err
		} else if attached && !st.WriteProtected { // the flag is the only protection of a local disk
			return s.host.SetReadOnly(ctx, d.Path, false)
		}
	}
	return nil
}
