// Package shed frees the space that the snapshots of rounds hold on an active host. It replaces them by bookmarks,
// from which the next round can still send only the changes. It does not decide when a pool needs that.
package shed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
)

// minHeldBytes omits the volumes whose snapshots hold little more than metadata.
const minHeldBytes = 1 << 20

// markAttempts allows for freed blocks, which count as used for two further transaction groups (dsl_pool_unreserved_space).
// Each attempt takes one group.
const markAttempts = 4

// ZFS is the part of zfs.Client that this package needs.
type ZFS interface {
	BookmarkEach(ctx context.Context, snapshots []string) (map[string]error, error)
	DestroyEach(ctx context.Context, snapshots []string) (map[string]error, error)
}

// Choose returns the volumes whose snapshots must go, largest first. It returns none unless they would at least double
// the free space, because a pool can stay below its floor for other reasons.
//
// If no round is expected, the snapshots of thin volumes keep growing, and go early. That of a thick volume does not
// grow, so it goes only under critical pressure, and if a thin volume depends on the free space. If a round is expected, it
// goes last, because rounds then omit that volume until the pool has room for its snapshot again.
func Choose(tree manifest.Tree, pressure room.Pressure, expectsRound bool) (chosen manifest.Tree) {
	isThick := func(e *manifest.Entry) bool { return e.Bytes("refreservation") > 0 }
	isTombstone := func(e *manifest.Entry) bool { return strings.HasPrefix(e.Path, ".") }
	hasThin := slices.ContainsFunc(tree.Volumes(), func(e *manifest.Entry) bool { return !isThick(e) && !isTombstone(e) })
	thickMayGo := hasThin && pressure.IsCritical()
	var candidates manifest.Tree
	var heldBytes int64
	for _, e := range tree.Volumes() {
		mayGo := !isThick(e) || thickMayGo
		if mayGo && e.RoundBytes() >= minHeldBytes {
			candidates, heldBytes = append(candidates, e), heldBytes+e.RoundBytes()
		}
	}
	if heldBytes < pressure.FreeBytes {
		return nil
	}
	slices.SortStableFunc(candidates, func(a, b *manifest.Entry) int { return cmp.Compare(b.RoundBytes(), a.RoundBytes()) })
	if expectsRound {
		isThin := func(e *manifest.Entry) bool { return !isThick(e) }
		thin := slices.DeleteFunc(slices.Clone(candidates), isThick)
		candidates = slices.Concat(thin, slices.DeleteFunc(candidates, isThin))
	}
	missingBytes := pressure.WantedBytes
	if !pressure.IsCritical() && !expectsRound {
		missingBytes = pressure.EarlyBytes
	}
	for _, e := range candidates {
		if missingBytes > 0 {
			chosen, missingBytes = append(chosen, e), missingBytes-e.RoundBytes()
		}
	}
	return chosen
}

// Mark gives each snapshot of a round its bookmark. It returns the failures by snapshot.
func Mark(ctx context.Context, z ZFS, volumes manifest.Tree) (map[string]error, error) {
	var names []string
	for _, e := range volumes {
		for _, s := range (manifest.Tree{e}).RoundSnapshots(record.RoundPrefix) {
			if e.Bookmark(manifest.GUID(s)) == "" {
				names = append(names, s.Name)
			}
		}
	}
	failures, err := z.BookmarkEach(ctx, names)
	if err != nil {
		return nil, fmt.Errorf("cannot create the bookmarks of rounds: %w", err)
	}
	return failures, nil
}

// Replace destroys the snapshots of rounds, after it has created their bookmarks. A pool without any free space
// refuses a bookmark (dsl_bookmark_create). Replace then destroys only the snapshots that have one. If there are none,
// it sacrifices those of the first volume, and returns their names, so that a later call has room for the others.
func Replace(ctx context.Context, z ZFS, volumes manifest.Tree) (unmarked []string, err error) {
	var names []string
	for attempt := 0; attempt < markAttempts && len(names) == 0; attempt++ {
		refused, err := Mark(ctx, z, volumes)
		if err != nil {
			return nil, err
		}
		isUnmarked := func(name string) bool { return refused[name] != nil && !errors.Is(refused[name], zfs.ErrExists) }
		names = slices.DeleteFunc(manifest.Names(volumes.RoundSnapshots(record.RoundPrefix)), isUnmarked)
	}
	if len(names) == 0 && len(volumes) > 0 {
		unmarked = manifest.Names(volumes[:1].RoundSnapshots(record.RoundPrefix))
		names = unmarked
	}
	failures, err := z.DestroyEach(ctx, names)
	for name, failure := range failures {
		if !errors.Is(failure, zfs.ErrNotExist) { // a rollback or a deletion has come first
			err = fmt.Errorf("cannot destroy %s: %w", name, failure)
		}
	}
	return unmarked, err
}
