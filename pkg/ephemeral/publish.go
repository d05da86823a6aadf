package ephemeral

import (
	"context"
	"maps"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Publish creates an ephemeral volume and mounts it at the target path. A retry resumes an
// interrupted call. If the volume is already published, Publish succeeds without contacting
// the controller.
//
// After a temporary error, such as fault.Unavailable or a timeout, Publish keeps the volume
// for the retry. After any other error, the orchestrator might never call Unpublish. In that
// case Publish destroys the volume, unless an earlier call published it successfully.
//
// Publish returns fault.Invalid for bad attributes and fault.Precondition if ephemeral
// volumes are disabled. It returns fault.Exhausted if the node already has MaxVolumes
// volumes, and fault.Exists if the volume was created with different arguments. Errors from
// the controller and the node service are passed on.
func (s *Service) Publish(ctx context.Context, req Request) error {
	if err := req.check(); err != nil {
		return err
	}
	return s.withLock(ctx, "NodePublishVolume", req.Handle, func(ctx context.Context) error {
		return s.publish(ctx, &req)
	})
}

func (s *Service) publish(ctx context.Context, req *Request) error {
	rec, err := s.records.read(req.Handle)
	switch {
	case err != nil:
		return err
	case rec == nil:
		if rec, err = s.createRecord(ctx, req); err != nil {
			return err
		}
	default:
		if err := rec.checkSameRequest(req); err != nil {
			return err
		}
	}
	if rec.State == statePublished && s.bind(ctx, req, rec, nil, nil) == nil {
		return nil
	}
	err = s.provision(ctx, req, rec)
	if err == nil || rec.State == statePublished || isNonFinal(ctx, err) {
		return err
	}
	return s.rollBack(ctx, rec, err)
}

// createRecord saves the record of a new volume. It first checks that the controller is
// reachable. Cleanup needs the controller, so a record on a node without a controller could
// never be removed.
func (s *Service) createRecord(ctx context.Context, req *Request) (*record, error) {
	rec, err := s.newRecord(req)
	if err != nil {
		return nil, err
	}
	switch v, err := s.cfg.Controller.Get(ctx, rec.VolumeID); {
	case fault.Kind(err) == fault.NotFound:
	case err != nil:
		return nil, err
	case !isEphemeral(v):
		return nil, fault.New(fault.Exists, "volume %s exists and is not ephemeral: recreate the pod, which gives its volume another ID", rec.VolumeID)
	}
	s.limitMu.Lock()
	defer s.limitMu.Unlock()
	names, err := s.records.listFiles()
	if err == nil && int64(len(names)) >= s.cfg.MaxVolumes {
		err = fault.New(fault.Exhausted, "this node has %d ephemeral volumes and has reached its limit: use a claim, or set a larger ephemeral.maxVolumes", len(names))
	}
	if err == nil {
		err = s.records.save(rec)
	}
	return rec, err
}

// provision runs the steps that an orchestrator runs for a claim: create, controller
// publish, stage and node publish. Each step is idempotent.
func (s *Service) provision(ctx context.Context, req *Request, rec *record) error {
	parameters := req.podParameters()
	maps.Copy(parameters, rec.Parameters)
	v, err := s.cfg.Controller.Create(ctx, provision.CreateRequest{
		Name:         nameOf(rec.Handle),
		Size:         volume.Range{RequiredBytes: rec.Bytes, LimitBytes: rec.LimitBytes},
		Capabilities: []volume.Capability{req.Capability},
		Parameters:   parameters,
	})
	if err != nil {
		return err
	}
	if v.ID != rec.VolumeID {
		return fault.New(fault.Precondition, "the controller returned volume ID %s instead of %s: run the same version on the controller and the node", v.ID, rec.VolumeID)
	}
	if err := s.advanceState(rec, stateCreated); err != nil {
		return err
	}
	// Export the volume writable even for a read-only pod, because mkfs must write to it.
	info, err := s.cfg.Controller.Publish(ctx, publish.Request{VolumeID: v.ID, NodeID: s.cfg.Node.ID(), Capability: req.Capability})
	if err != nil {
		return err
	}
	if err := s.cfg.Node.Stage(ctx, node.StageRequest{
		VolumeID: v.ID, StagingPath: s.records.stagingPath(rec.Handle), Capability: req.Capability, PublishContext: info, VolumeContext: v.Context,
	}); err != nil {
		return err
	}
	if err := s.bind(ctx, req, rec, info, v.Context); err != nil {
		return err
	}
	return s.advanceState(rec, statePublished)
}

// bind mounts the staged volume at the target path.
func (s *Service) bind(ctx context.Context, req *Request, rec *record, publishContext, volumeContext map[string]string) error {
	return s.cfg.Node.Publish(ctx, node.PublishRequest{
		VolumeID: rec.VolumeID, StagingPath: s.records.stagingPath(rec.Handle), TargetPath: rec.TargetPath, Capability: req.Capability,
		ReadOnly: req.ReadOnly, PublishContext: publishContext, VolumeContext: volumeContext,
	})
}

// advanceState saves a new state in the record. A published volume never returns to an
// earlier state.
func (s *Service) advanceState(rec *record, state string) error {
	if rec.State == statePublished || rec.State == state {
		return nil
	}
	rec.State = state
	return s.records.save(rec)
}

// rollBack undoes a failed publish. It normally returns the error that caused the failure.
// If the rollback itself fails, rollBack returns fault.Unavailable, which makes the
// orchestrator call Unpublish later.
func (s *Service) rollBack(ctx context.Context, rec *record, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	err := s.cfg.Node.Unpublish(ctx, rec.VolumeID, rec.TargetPath)
	if err == nil || fault.Kind(err) == fault.Precondition {
		// Unpublish returns fault.Precondition if it finds unrelated files or mounts at the target
		// path. They must not stop the rollback. Continuing is safe, because tearDown fails if this
		// volume is still mounted at the target path.
		err = s.tearDown(ctx, rec)
	}
	if err != nil {
		return fault.New(fault.Unavailable, "%w; rollback failed: %v: retry, or unpublish the volume", cause, err)
	}
	return cause
}
