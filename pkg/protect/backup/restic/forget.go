package restic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Forget removes snapshots, but not their data. It is idempotent.
func (r *Repository) Forget(ctx context.Context, ids []string) error {
	if err := checkIDs(ids...); err != nil {
		return err
	}
	for batch := range slices.Chunk(ids, maxArguments) {
		out, err := r.forget(ctx, batch)
		if err != nil {
			return err
		}
		// Before 0.19, restic exits with 0 even if the server refuses.
		left, err := r.Snapshots(ctx, "")
		if err != nil {
			return err
		}
		for _, s := range left {
			if slices.Contains(batch, s.ID) {
				return out.explain(fmt.Errorf("cannot remove snapshot %.8s", s.ID), out.failedRequest, allowDeletion)
			}
		}
	}
	return nil
}

// forget skips the snapshots that are gone or corrupt. Since version 0.20, restic removes nothing if it meets one.
func (r *Repository) forget(ctx context.Context, ids []string) (*output, error) {
	var hasStopped bool
	out, err := r.locked(ctx, command{args: append([]string{"forget"}, ids...), onStderr: func(line string) {
		hasStopped = hasStopped || unloadedPattern().MatchString(line)
	}})
	if err == nil || !hasStopped {
		return out, err
	}
	all, err := r.Snapshots(ctx, "")
	ids = slices.DeleteFunc(soundIDs(all), func(id string) bool { return !slices.Contains(ids, id) })
	if err != nil || len(ids) == 0 {
		return out, err
	}
	return r.locked(ctx, command{args: append([]string{"forget"}, ids...)})
}

// Prune removes the data that no snapshot uses, and the caches that were unused for 30 days.
func (r *Repository) Prune(ctx context.Context) error {
	out, err := r.locked(ctx, command{args: []string{"prune", "--cleanup-cache"}})
	if err == nil && strings.HasPrefix(out.failedRequest, "Remove(") {
		return out.explain(errors.New("cannot remove unused data"), out.failedRequest, allowDeletion)
	}
	return err
}
