package node

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Publish bind-mounts a staged volume at the target path, which must be empty or missing.
// The target is a directory for a filesystem and a file for a block volume. Publish is
// idempotent.
//
// It first verifies that the volume is still mounted or attached. Binding an unmounted
// staging directory would let the workload write to the node's own disk.
//
// If the volume was staged under an earlier publication, Publish stages it again. The kubelet omits
// that call while it believes that the volume is still mounted.
//
// A read-only bind mount of a device node does not prevent writes, so Publish sets the
// device itself read-only. A block volume therefore cannot be published read-only and
// writable at the same time.
//
// It returns fault.Exists if the target path holds another mount, or this volume with
// different arguments. It returns fault.Precondition if the volume is not staged, or if
// another publication on this node conflicts with the request.
func (s *Service) Publish(ctx context.Context, req PublishRequest) error {
	if err := req.check(); err != nil {
		return err
	}
	if err := s.renewStage(ctx, &req); err != nil {
		return err
	}
	return s.locked("NodePublishVolume", req.VolumeID, req.TargetPath, s.volumeServer(req.VolumeID)).Do(ctx, func(ctx context.Context) error {
		return pendingIfRecorded(s.publish(ctx, &req), s.records.ReadPublish, req.VolumeID, req.TargetPath)
	})
}

// publication holds the state of one Publish call, including the record that it saves.
type publication struct {
	stagerecord.Publish
	// source is the source of the bind mount: the staging path for a filesystem, or the device
	// for a block volume.
	source string
	// bindReadOnly is true if the bind mount must be read-only.
	bindReadOnly bool
	staged       *stagerecord.Stage
	// createdTarget and bound record which steps must be rolled back after a failure.
	createdTarget, bound bool
}

func (s *Service) publish(ctx context.Context, req *PublishRequest) error {
	staged, known, err := s.stagedVolume(ctx, req)
	if err != nil {
		return err
	}
	wantsLocal := req.PublishContext[volume.KeyDataset] != ""
	if len(req.PublishContext) > 0 && wantsLocal != staged.Target.IsLocal() {
		return otherWayError(staged)
	}
	if staged.IsEndedBy(publicationIn(req.PublishContext)) { // another call has staged it since renewStage
		return fault.New(fault.Unavailable, "volume %s is staged under an earlier publication: retry", req.VolumeID)
	}
	return s.whileGranted(ctx, staged, func() error { return s.publishStaged(ctx, req, staged, known) })
}

// publishStaged takes the results of stagedVolume.
func (s *Service) publishStaged(ctx context.Context, req *PublishRequest, staged *stagerecord.Stage, known bool) error {
	pub, err := s.newPublication(ctx, req, staged, known)
	if err != nil {
		return err
	}
	if at, err := s.records.ListStagesAt(pub.TargetPath); err != nil {
		return err
	} else if len(at) > 0 {
		return fault.New(fault.Exists, "%s is the staging path of volume %s: publish elsewhere", pub.TargetPath, at[0].VolumeID)
	}
	old, err := s.records.ReadPublish(pub.VolumeID, pub.TargetPath)
	if err != nil {
		return err
	}
	mounts, err := s.mounter.At(ctx, pub.TargetPath)
	if err != nil {
		return err
	}
	if len(mounts) > 0 {
		done, err := s.checkExistingPublish(pub, old, mounts)
		if err != nil {
			return err
		}
		if done {
			return s.finishExistingPublish(ctx, pub, old)
		}
	}
	if err := s.checkOtherPublications(ctx, pub); err != nil {
		return err
	}
	if len(mounts) > 0 {
		if err := s.unmount(ctx, pub.TargetPath); err != nil {
			return err
		}
		s.log.WithFields(map[string]any{"volume": pub.VolumeID, "target": pub.TargetPath}).Warn("remounting published volume")
	}
	if err := s.bind(ctx, pub); err != nil {
		return s.rollBackPublish(ctx, pub, err)
	}
	return nil
}

// finishExistingPublish updates the publish record of a volume that is already mounted at
// the target path. If the record of a read-only block volume was lost, nothing shows whether
// the device's read-only flag was set. In that case the flag is set again.
func (s *Service) finishExistingPublish(ctx context.Context, pub *publication, old *stagerecord.Publish) error {
	if old != nil {
		pub.Version, pub.DeviceReadOnly = old.Version, old.DeviceReadOnly
		if *old == pub.Publish {
			return nil
		}
	}
	if err := s.records.SavePublish(&pub.Publish); err != nil {
		return err
	}
	if old == nil && pub.DeviceReadOnly {
		return s.host.SetReadOnly(ctx, pub.source, true)
	}
	return nil
}

// newPublication determines the source of the bind mount. It fails if the volume is not
// staged in a way that matches the request.
func (s *Service) newPublication(ctx context.Context, req *PublishRequest, staged *stagerecord.Stage, known bool) (*publication, error) {
	pub := &publication{
		Publish: stagerecord.Publish{
			VolumeID: req.VolumeID, TargetPath: req.TargetPath,
			Type: req.Capability.Type.String(), Mode: req.Capability.Mode,
			ReadOnly: req.ReadOnly || req.Capability.Mode.ReaderOnly(),
			Boot:     s.boot, Publication: staged.Target.Publication,
		},
	}
	if err := s.checkGeneration(ctx, staged); err != nil {
		return nil, err
	}
	pub.staged = staged
	fsType := req.Capability.FSType
	namesFSType := fsType != "" && !pub.IsBlock()
	isAcceptedForNFS := volume.NFSAccepts(fsType) && staged.Kind() == volume.Filesystem
	switch {
	case staged.Type != pub.Type:
		return nil, fault.New(fault.Precondition, "volume %s is staged with access type %s and cannot be published with access type %s: stage it with the requested type first", pub.VolumeID, staged.Type, pub.Type)
	case namesFSType && fsType != staged.FSType && !isAcceptedForNFS:
		return nil, fault.New(fault.Precondition, "volume %s is staged with fs type %s and cannot be published with a different fs type: stage it with the requested type first", pub.VolumeID, staged.FSType)
	}
	pub.FSType = staged.FSType
	d, attached, err := s.findDevice(ctx, staged)
	if err != nil {
		return nil, err
	}
	if !attached {
		return nil, s.notStagedError(pub, "its disk is not attached")
	}
	if pub.IsBlock() {
		// Resolve symbolic links, so that the path matches the device node that the mount table
		// lists.
		if pub.source, err = filepath.EvalSymlinks(d.Path); err != nil {
			return nil, s.notStagedError(pub, "its device is gone")
		}
		pub.Major, pub.Minor = int(d.Major), int(d.Minor)
		pub.DeviceReadOnly = pub.ReadOnly && !staged.WriteProtected
	} else {
		mounts, err := s.stagedMounts(ctx, req.StagingPath)
		if err != nil {
			return nil, err
		}
		if err := s.checkStagingMount(pub, mounts); err != nil {
			return nil, err
		}
		top := mounts[len(mounts)-1]
		pub.source = mountPathOf(staged)
		pub.Major, pub.Minor, pub.Root = top.Major, top.Minor, top.Root
		pub.bindReadOnly = pub.ReadOnly || top.ReadOnly()
	}
	if !known {
		if err := s.checkLocalDiskStaged(ctx, staged); err != nil {
			return nil, err
		}
		err = s.records.SaveStage(staged)
	}
	return pub, err
}

// stagedVolume returns the stage record for the request's staging path. If the record is
// lost, stagedVolume rebuilds it from the publish context and returns false as the second
// result. The caller must verify the record against the mount table.
func (s *Service) stagedVolume(ctx context.Context, req *PublishRequest) (staged *stagerecord.Stage, known bool, err error) {
	staged, err = s.records.ReadStage(req.VolumeID, req.StagingPath)
	if err != nil || staged != nil {
		return staged, true, err
	}
	if len(req.PublishContext) == 0 {
		return nil, false, fault.New(fault.Precondition, "volume %s is not staged at %s: stage it first", req.VolumeID, req.StagingPath)
	}
	stage, _, err := s.parseStageArgs(req.VolumeID, req.StagingPath, req.Capability, req.PublishContext, req.VolumeContext)
	if err != nil {
		return nil, false, err
	}
	mounts, err := s.stagedMounts(ctx, req.StagingPath)
	if err != nil {
		return nil, false, err
	}
	return &stage.Stage, false, s.recoverForwarded(&stage.Stage, mounts)
}

func (s *Service) notStagedError(pub *publication, why string) error {
	return fault.New(fault.Precondition, "volume %s cannot be published at %s because %s: unstage it and stage it again", pub.VolumeID, pub.TargetPath, why)
}

// checkStagingMount returns an error unless the topmost mount at the staging path is a
// usable mount of the volume. The caller must first refresh the device number in pub.staged
// with findDevice. Otherwise a mount of a device that no longer exists could pass the check.
func (s *Service) checkStagingMount(pub *publication, mounts []mount.Info) error {
	if len(mounts) == 0 {
		return s.notStagedError(pub, "nothing is mounted at "+pub.staged.StagingPath)
	}
	top := mounts[len(mounts)-1]
	switch {
	case !s.isVolumeMount(top, pub.staged):
		return s.notStagedError(pub, fmt.Sprintf("staging path %s has an unrelated mount of %s", pub.staged.StagingPath, top.Source))
	case volume.IsDiskFilesystem(pub.staged.FSType) && top.FSType != pub.staged.FSType:
		return s.notStagedError(pub, "it is mounted as "+top.FSType)
	case !pub.staged.ReadOnly && !pub.ReadOnly && isFilesystemReadOnly(top):
		return s.notStagedError(pub, "its filesystem has become read-only")
	}
	return nil
}

// bind saves the publish record, creates the target path and bind-mounts the volume there.
func (s *Service) bind(ctx context.Context, pub *publication) error {
	if err := s.records.SavePublish(&pub.Publish); err != nil {
		return err
	}
	var err error
	if pub.createdTarget, err = s.prepareTarget(pub.TargetPath, pub.IsBlock()); err != nil {
		return err
	}
	if pub.DeviceReadOnly {
		if err := s.host.SetReadOnly(ctx, pub.source, true); err != nil {
			return err
		}
	}
	pub.bound = true
	if err := coverTarget(pub); err != nil {
		return err
	}
	if err := s.mounter.Bind(ctx, pub.source, pub.TargetPath, pub.bindReadOnly); err != nil {
		return err
	}
	mounts, err := s.mounter.At(ctx, pub.TargetPath)
	if err != nil {
		return err
	}
	mounts = abovePlaceholder(mounts)
	hasOnlyOurMount := len(mounts) == 1 && s.isPublicationMount(mounts[0], &pub.Publish)
	hasWrongAccess := hasOnlyOurMount && !pub.IsBlock() && isBindReadOnly(mounts[0]) != pub.bindReadOnly
	if !hasOnlyOurMount || hasWrongAccess {
		return s.notStagedError(pub, "the new bind mount does not match the volume")
	}
	return nil
}

// rollBackPublish undoes a failed publish and returns the error that caused the failure.
func (s *Service) rollBackPublish(ctx context.Context, pub *publication, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	if err := s.undoPublish(ctx, pub); err != nil {
		// Return fault.Unavailable, so that the orchestrator knows that it must still call Unpublish
		// to clean up.
		return fault.New(fault.Unavailable, "%w; rollback failed: %v: unpublish the volume, or retry", cause, err)
	}
	return cause
}

func (s *Service) undoPublish(ctx context.Context, pub *publication) error {
	if pub.bound {
		// The path had no mounts before, so any mount there belongs to this call.
		if err := s.unmount(ctx, pub.TargetPath); err != nil {
			return err
		}
	}
	if pub.createdTarget {
		if err := s.removeTarget(pub.TargetPath); err != nil {
			return err
		}
	}
	if err := s.restoreDeviceWrites(ctx, &pub.Publish); err != nil {
		return err
	}
	return s.records.RemovePublish(pub.VolumeID, pub.TargetPath)
}
