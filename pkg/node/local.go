package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/datapath/local/localmount"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// LocalAttacher attaches the volumes of this machine's own pools. local.Attacher implements it, and documents the methods.
type LocalAttacher interface {
	attach.Granter
	attach.DiskRecognizer
	Granted(volumeID string) (protocol string, t attach.Target, err error)
	UnmountBesideReaders(ctx context.Context, volumeID, path string) (isUnmounted bool, err error)
}

// whileGranted calls fn, which may mount the volume. For a local volume, it checks what the server checks for any other.
func (s *Service) whileGranted(ctx context.Context, rec *stagerecord.Stage, fn func() error) error {
	granter, needsGrant := s.attacherOf(rec).(attach.Granter)
	switch {
	case !needsGrant:
		return fn()
	case s.isOutdated(rec):
		return fault.New(fault.Precondition, "a standby of pool %s was promoted, so this machine's copy of volume %s is outdated: stop all pods of the volume, wait until it is detached, and start them again", rec.Pool(), rec.VolumeID)
	}
	return granter.WhileGranted(ctx, rec.Target, fn)
}

// hasLostGrant reports whether the controller has already ended the use of a volume.
func (s *Service) hasLostGrant(ctx context.Context, rec *stagerecord.Stage) bool {
	granter, needsGrant := s.attacherOf(rec).(attach.Granter)
	return needsGrant && errors.Is(granter.Reachable(ctx, rec.Target), fault.Precondition)
}

func otherWayError(staged *stagerecord.Stage) error {
	return fault.New(fault.Precondition, "volume %s has changed between local access and the network since it was staged: stop all pods of the volume, wait until it is detached, and start them again", staged.VolumeID)
}

// mountDataset stages a local filesystem.
func (s *Service) mountDataset(ctx context.Context, stage *stageOp) error {
	own := mount.MountsAt(stage.table, stage.Target.Share)
	if len(own) == 0 || !isDatasetMount(own[0], stage.Target) {
		return fault.New(fault.Unavailable, "dataset %s is not mounted at %s: see `tarn volumes`", stage.Target.Dataset, stage.Target.Share)
	}
	if err := s.ensureStagingDir(datasetDir(stage.StagingPath)); err != nil {
		return err
	}
	options := slices.Concat(stage.options, stage.sensitive)
	if stage.ReadOnly {
		options = append(options, "ro")
	}
	return failpoint.Do(ctx, failpoint.Mount, "mount", func() error { return localmount.Mount(own[0], datasetDir(stage.StagingPath), options) })
}

// coverTarget puts a placeholder beneath the target of a local dataset. Commands such as a failed `zpool export`
// unmount each mount of a dataset, although its pod continues.
func coverTarget(pub *publication) error {
	if !pub.staged.IsLocalDataset() {
		return nil
	}
	return fence.Cover(pub.TargetPath)
}

// unmountTarget is like unmount, but the readers of a local dataset do not keep its pod from ending.
func (s *Service) unmountTarget(ctx context.Context, volumeID, path string) error {
	busy := s.unmount(ctx, path)
	if s.local == nil || !errors.Is(busy, fault.Precondition) {
		return busy
	}
	isUnmounted, err := s.local.UnmountBesideReaders(ctx, volumeID, path)
	switch {
	case err != nil:
		return fmt.Errorf("%w (%v)", busy, err)
	case !isUnmounted:
		return busy
	}
	return s.unmount(ctx, path) // the placeholder is left
}

// abovePlaceholder returns only the visible mount if coverTarget has made the first one.
func abovePlaceholder(mounts []mount.Info) []mount.Info {
	if len(mounts) > 0 && fence.IsPlaceholder(mounts[0]) {
		return mounts[len(mounts)-1:]
	}
	return mounts
}

// checkLocalDiskStaged takes a record that was rebuilt from the publish context. A zvol exists without a stage, so only
// an earlier publication shows that the record was lost.
func (s *Service) checkLocalDiskStaged(ctx context.Context, rec *stagerecord.Stage) error {
	if !rec.Target.IsLocal() || !rec.IsBlock() {
		return nil
	}
	if path, err := s.findOtherMount(ctx, rec, true); err != nil || path != "" {
		return err
	}
	return fault.New(fault.Precondition, "volume %s is not staged at %s: stage it first", rec.VolumeID, rec.StagingPath)
}

func isDatasetMount(i mount.Info, t attach.Target) bool {
	return i.FSType == localmount.FSType && i.Source == t.Dataset
}

// isPoolMount reports whether i is the storage host's own mount of a local filesystem, or a copy or a bind mount of that.
func isPoolMount(table []mount.Info, i mount.Info, t attach.Target) bool {
	if !t.IsLocal() || !isDatasetMount(i, t) {
		return false
	}
	home := mount.PlaceAt(table, t.Share)
	return slices.ContainsFunc(table, func(own mount.Info) bool {
		isOrigin := own.ID == i.ID || i.Follows(own)
		return isOrigin && mount.PlaceOf(table, own) == home
	})
}

// recoverLocal completes a lost stage record from the volume's grant. It returns false if the mount i, or the device n,
// is not that volume.
func (s *Service) recoverLocal(rec *stagerecord.Stage, i mount.Info, n deviceNumber) (bool, error) {
	if s.local == nil {
		return false, nil
	}
	found := *rec
	var err error
	found.Protocol, found.Target, err = s.local.Granted(rec.VolumeID)
	if err != nil || !found.Target.IsLocal() {
		return false, err
	}
	if !s.isVolumeMount(i, &found) && !s.isVolumeDisk(n, &found) {
		return false, nil
	}
	*rec = found
	return true, nil
}
