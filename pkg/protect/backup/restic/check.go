package restic

import (
	"context"
	"errors"
	"maps"
	"slices"
)

// maxChecks limits how often a check starts again because of another process.
const maxChecks = 3

// finalVerdict is the last line of a check that has found errors, and was not killed.
const finalVerdict = "repository contains errors"

var errChanged = errors.New("another process has pruned or repaired the repository during the check: retry later")

// Check verifies the repository's structure and reads a subset of its data, such as "5%" or "1/12".
// An empty subset reads all data. A failing network or server is an error, and never damage.
//
// Check takes no lock. restic lists the snapshots, the index and the packs in this order, and a save writes
// them in the opposite one, so only a removal can disturb it. Check then starts again.
func (r *Repository) Check(ctx context.Context, subset string) (Damage, error) {
	for attempt := 1; attempt <= maxChecks; attempt++ {
		before, err := r.fileIDs(ctx, "index")
		if err != nil {
			return Damage{}, err
		}
		d, err := r.check(ctx, subset, attempt < maxChecks)
		if errors.Is(err, errChanged) {
			continue
		}
		if err == nil && d.Text == "" || ctx.Err() != nil || errors.Is(err, ErrStalled) {
			return d, err
		}
		// A prune or repair removes an index file before any pack that it lists.
		after, unlisted := r.fileIDs(ctx, "index")
		if unlisted != nil {
			return Damage{}, unlisted
		}
		if !slices.ContainsFunc(before, func(id string) bool { return !slices.Contains(after, id) }) {
			return d, err
		}
	}
	return Damage{}, errChanged
}

// check runs one process. If a snapshot has vanished, restic would fail only after the download.
// With endsEarly, check returns errChanged at once instead.
func (r *Repository) check(ctx context.Context, subset string, endsEarly bool) (Damage, error) {
	read := "--read-data"
	if subset != "" {
		read += "-subset=" + subset
	}
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	found := findings{packs: map[string]bool{}}
	out, err := r.attempt(running, command{args: []string{"check", read}, skipsLock: true, skipsCache: true, onStdout: found.readStdout, onStderr: func(line string) {
		if found.read(line); endsEarly && unloadedInCheckPattern.MatchString(line) && !corruptionPattern.MatchString(line) {
			stop(errChanged)
		}
	}})
	if cause := context.Cause(running); cause == errChanged {
		return Damage{}, cause
	}
	if err == nil || out == nil || found.first == "" || ctx.Err() != nil {
		return Damage{}, err
	}
	hasReadAll := found.hasBegunData && !found.hasFailedDownload && out.fatal == finalVerdict
	return Damage{Text: out.clean(found.first), Packs: slices.Sorted(maps.Keys(found.packs)), HasSkippedData: !hasReadAll}, nil
}
