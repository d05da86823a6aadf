package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// A node can lose a volume while it is paused or cut off, and get it back later. The storage host refuses the sessions
// and file handles of the ended publication. This file replaces them, and never lets their users reach the new ones.

// publicationIn returns zero for a publish context without a valid ID.
func publicationIn(publishContext map[string]string) volume.PublicationID {
	id, _ := volume.ParsePublicationID(publishContext[volume.KeyPublication])
	return id
}

// hasEnded reports whether the mount at a target path is from another publication than the current stage.
func hasEnded(p *stagerecord.Publish, staged *stagerecord.Stage) bool {
	if staged.Kind() == volume.Filesystem && p.Publication == 0 {
		return false // version 0.6.0 mounts the filesystem of a publication with an ID, but does not record that ID
	}
	return !staged.Target.IsLocal() && p.Publication != staged.Target.Publication
}

// renewStage stages a volume again if a Publish call has a later publication than the volume's stage.
func (s *Service) renewStage(ctx context.Context, req *PublishRequest) error {
	staged, err := s.records.ReadStage(req.VolumeID, req.StagingPath)
	if err != nil || staged == nil || len(req.PublishContext) == 0 {
		return err
	}
	if !staged.IsRenewing && !staged.IsEndedBy(publicationIn(req.PublishContext)) {
		return nil
	}
	stage, _, err := s.parseStageArgs(req.VolumeID, req.StagingPath, req.Capability, req.PublishContext, req.VolumeContext)
	if err != nil {
		return err
	}
	if err := s.severEnded(ctx, stage); err != nil {
		return err
	}
	if stage.credentials, err = s.renewalCredentials(stage, req.Secrets); err != nil {
		return err
	}
	stage.IsRenewing = true
	err = s.lockAndStage(ctx, stage)
	if usesKeptSecret := stage.chap == volume.CHAPSecrets && len(req.Secrets) == 0; usesKeptSecret && errors.Is(err, fault.Precondition) {
		return fmt.Errorf("%w; if the CHAP secret has changed, %s", err, restageAdvice)
	}
	return err
}

// severEnded fails the waiting I/O of the volume's earlier publications. It takes no lock, because a call that holds the
// volume's lock may be waiting for that I/O. NFS needs no such step, because the server rejects the old file handles.
func (s *Service) severEnded(ctx context.Context, stage *stageOp) error {
	records, err := s.records.ListStages(stage.VolumeID)
	for _, r := range records {
		if r.IsEndedBy(stage.Target.Publication) {
			spec := op.Spec{What: "disconnect", Group: "disconnects from " + serverOf(r.Target), Subject: r.VolumeID, Timeout: operationTimeout}
			err = errors.Join(err, s.operations.Do(ctx, spec, func(ctx context.Context) error { return s.Staged().Sever(ctx, r) }))
		}
	}
	return err
}

// Sever disconnects the disk of a stage for good, so that its I/O fails instead of waiting. It takes no lock.
func (v Staged) Sever(ctx context.Context, r *stagerecord.Stage) error {
	if a, ok := v.s.attacherOf(r).(attach.Severer); ok {
		return a.Sever(ctx, r.Target)
	}
	return nil
}

// replaceEnded removes what an ended publication has left at the staging path. It takes the path's record, which can
// be nil, and returns the record with which the stage continues.
func (s *Service) replaceEnded(ctx context.Context, stage *stageOp, found *stagerecord.Stage) (*stagerecord.Stage, error) {
	if err := s.useLatestPublication(stage); err != nil {
		return nil, err
	}
	if found == nil {
		if stage.IsRenewing {
			return nil, fault.New(fault.Precondition, "volume %s is not staged at %s: stage it first", stage.VolumeID, stage.StagingPath)
		}
		return nil, nil
	}
	stage.IsRenewing = stage.IsRenewing || found.IsRenewing
	if !found.IsEndedBy(stage.Target.Publication) {
		return found, nil
	}
	if err := s.removeEnded(ctx, stage, found); err != nil {
		return nil, err
	}
	next := stage.Stage
	return &next, s.records.SaveStage(&next)
}

// useLatestPublication gives a stage the identity of a later publication that the node has already staged. The request
// is then late, or comes from a restored etcd, and its own identity would disconnect the volume.
func (s *Service) useLatestPublication(stage *stageOp) error {
	records, err := s.records.ListStages(stage.VolumeID)
	for _, r := range records {
		if r.IsSameVolume(&stage.Stage) && stage.IsEndedBy(r.Target.Publication) {
			stage.Target = stage.Target.WithPublicationOf(r.Target)
		}
	}
	return err
}

// removeEnded unmounts and detaches a severed stage. Its pods keep their own mounts, whose I/O fails.
func (s *Service) removeEnded(ctx context.Context, stage *stageOp, ended *stagerecord.Stage) error {
	mounts, err := s.stagedMounts(ctx, ended.StagingPath)
	if err != nil {
		return err
	}
	if err := s.checkStagedMounts(ended, mounts); err != nil {
		return err
	}
	if err := s.unmountStaged(ctx, ended.StagingPath, mounts); err != nil {
		return err
	}
	if err := s.detachEnded(ctx, stage, ended); errors.Is(err, fault.Precondition) {
		return fault.New(fault.Unavailable, "volume %s was detached from this node and attached again, so its earlier pods here must end first: %v", stage.VolumeID, err)
	} else if err != nil {
		return err
	}
	if len(mounts) > 0 || ended.IsBlock() && ended.Boot == s.boot {
		s.log.WithFields(logrus.Fields{"volume": stage.VolumeID, "staging": stage.StagingPath}).Warn("replacing the stage of an ended publication")
	}
	return nil
}

// detachEnded returns fault.Precondition while an earlier pod could reach the new attachment.
func (s *Service) detachEnded(ctx context.Context, stage *stageOp, ended *stagerecord.Stage) error {
	if ended.Kind() != volume.Disk {
		return nil
	}
	isSameAttachment := ended.Target.Key() == stage.Target.Key()
	// The device file of a raw disk holds only a number, which the new disk could get.
	if ended.IsBlock() && isSameAttachment {
		if err := s.checkUnused(ctx, ended); err != nil {
			return err
		}
	}
	if other, err := s.findOtherStagingPath(ctx, ended); err != nil || other != "" {
		return err
	}
	a, err := s.attacher(ended)
	if err != nil {
		return err
	}
	if err := s.filesystems.RemoveOverlay(ctx, ended.Target.Serial); errors.Is(err, fault.Unavailable) {
		return fault.New(fault.Precondition, "%v", err) // it is still mounted
	} else if err != nil {
		return err
	}
	err = a.Detach(ctx, ended.Target)
	if errors.Is(err, fault.Precondition) && !isSameAttachment {
		return nil // the sweep removes the rest once its pods have ended
	}
	return err
}
