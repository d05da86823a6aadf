package node

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// generationOf returns the generation that a new stage of a pool gets.
func (s *Service) generationOf(pool string) (current uint64) {
	if s.generations != nil {
		current, _ = s.generations(pool)
	}
	return current
}

// setGeneration gives a stage the generation of its pool, which is located at the given addresses. A later generation
// in the publish context shows a promotion that the node has missed. Then only the host of that context is safe.
func (s *Service) setGeneration(stage *stageOp, located []netip.AddrPort) error {
	known, published := s.generationOf(stage.Pool()), publishedAddresses(stage.Target)
	if known < stage.publishedGeneration && !slices.ContainsFunc(located, func(a netip.AddrPort) bool { return slices.Contains(published, a) }) {
		return fault.New(fault.Unavailable, "a standby of pool %s was promoted, but this node finds only the outdated copy at %s: check with `tarn directory` that it reaches %s",
			stage.Pool(), located[0].Addr(), published[0].Addr())
	}
	stage.Generation = max(known, stage.publishedGeneration)
	return nil
}

// isOutdated reports whether an older copy of a volume's pool has been promoted since its stage.
func (s *Service) isOutdated(r *stagerecord.Stage) bool {
	if s.generations == nil || r == nil {
		return false
	}
	_, oldest := s.generations(r.Pool())
	return r.Generation < oldest
}

// checkGeneration refuses an outdated stage that still has its mount or its disk. r can be nil.
func (s *Service) checkGeneration(ctx context.Context, r *stagerecord.Stage) error {
	if !s.isOutdated(r) {
		return nil
	}
	if active, err := s.isStageActive(ctx, r); err != nil || !active {
		return err
	}
	return fault.New(fault.Precondition, "volume %s was staged before a standby of pool %s was promoted: stop all pods of the volume, wait until it is detached, and start them again", r.VolumeID, r.Pool())
}

// SeverOutdated disconnects the selected pools' disks that were staged before a promotion, so that their I/O fails instead
// of waiting. NFS mounts need no such step, because the new host rejects their file handles.
//
// It takes no lock, because a call that holds the lock of such a volume may be waiting for that I/O.
func (v Staged) SeverOutdated(ctx context.Context, isSelected func(pool string) bool) error {
	stages, err := v.Stages()
	for _, r := range stages {
		if isSelected(r.Pool()) && v.s.isOutdated(r) {
			err = errors.Join(err, directory.PoolError(r.Pool(), v.Sever(ctx, r)))
		}
	}
	return err
}
