package node

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/paths"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// PathKeeper returns the node's restorer of paths. The caller must run its loop.
func (s *Service) PathKeeper() *paths.Keeper { return s.pathKeeper }

// keeperOf returns nil for a stage whose paths must not be restored. r can be nil.
func (s *Service) keeperOf(r *stagerecord.Stage) attach.PathKeeper {
	if r == nil || !r.Target.NeedsPathKeeper() || s.isOutdated(r) {
		return nil
	}
	keeper, _ := s.attachers[r.Protocol].(attach.PathKeeper)
	return keeper
}

// RestorePaths implements paths.Node. It takes no lock, because a call that holds the volume's lock may be
// waiting for the missing path.
func (v Staged) RestorePaths(ctx context.Context, listed *stagerecord.Stage) error {
	spec := op.Spec{What: "restore paths", Group: "paths to " + serverOf(listed.Target), Subject: listed.VolumeID}
	return v.s.operations.Do(ctx, spec, func(ctx context.Context) error {
		r, err := v.s.records.ReadStage(listed.VolumeID, listed.StagingPath) // it may be unstaged by now
		keeper := v.s.keeperOf(r)
		if keeper == nil {
			return err
		}
		err = keeper.RestorePaths(ctx, r.Target)
		if !v.s.isOutdated(r) {
			return err
		}
		// The promotion can have missed the new path.
		ctx, cancel := op.Uninterrupted(ctx, rollbackTimeout)
		defer cancel()
		return errors.Join(err, v.SeverOutdated(ctx, func(pool string) bool { return pool == r.Pool() }))
	})
}

// IsBusy implements paths.Node.
func (v Staged) IsBusy(volumeID string) bool { return v.s.operations.IsLocked(volumeID) }

// MissingPaths implements paths.Node. It returns nothing for a disk without any path, which has a worse problem.
func (v Staged) MissingPaths(ctx context.Context, r *stagerecord.Stage) ([]string, error) {
	keeper := v.s.keeperOf(r)
	if keeper == nil {
		return nil, nil
	}
	portals, err := keeper.MissingPaths(ctx, r.Target)
	if err == nil && len(portals) > 0 {
		err = v.s.attachers[r.Protocol].Reachable(ctx, r.Target)
		if errors.Is(err, fault.Unavailable) || errors.Is(err, fault.Precondition) {
			return nil, nil
		}
	}
	return portals, err
}

// pathsHealth adds one condition that names the portals to which any of the volumes lacks a path.
func (s *Service) pathsHealth(ctx context.Context, list *conditions, staged []*stagerecord.Stage) error {
	var all []string
	for _, r := range staged {
		portals, err := s.Staged().MissingPaths(ctx, r)
		if err != nil {
			return err
		}
		all = append(all, portals...)
	}
	slices.Sort(all)
	if len(all) > 0 {
		list.add(volume.Degraded, "PathsMissing", "no path to %s works: I/O uses the other paths", strings.Join(slices.Compact(all), ", "))
	}
	return nil
}
