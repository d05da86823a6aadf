package node

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/attach"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/node/record"
)

// generationOf returns the generation that a new stage of a pool gets.
func (s *Service) generationOf(pool string) (current uint64) {
	if s.generations != nil {
		current, _ = s.generations(pool)
	}
	return current
}

// isOutdated reports whether an older copy of a volume's pool has been promoted since its stage.
func (s *Service) isOutdated(r *record.Stage) bool {
	if s.generations == nil || r == nil {
		return false
	}
	_, oldest := s.generations(r.Pool())
	return r.Generation < oldest
}

// checkGeneration refuses an outdated stage that still has its mount or its disk. r can be nil.
func (s *Service) checkGeneration(ctx context.Context, r *record.Stage) error {
	if !s.isOutdated(r) {
		return nil
	}
	if active, err := s.isStageActive(ctx, r); err != nil || !active {
		return err
	}
	return fault.New(fault.Precondition, "volume %s was staged before a standby of pool %s was promoted: stop all pods of the volume, wait until it is detached, and start them again", r.VolumeID, r.Pool())
}

// SeverOutdated disconnects the disks that were staged before a promotion, so that their I/O fails instead
// of waiting. NFS mounts need no such step, because the new host rejects their file handles.
//
// It takes no lock, because a call that holds the lock of such a volume may be waiting for that I/O.
func (v Staged) SeverOutdated(ctx context.Context) error {
	stages, err := v.Stages()
	for _, r := range stages {
		if a, ok := v.s.attachers[r.Protocol].(attach.Severer); ok && v.s.isOutdated(r) {
			err = errors.Join(err, a.Sever(ctx, r.Target))
		}
	}
	return err
}
