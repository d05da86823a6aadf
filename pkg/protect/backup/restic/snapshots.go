package restic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/lazy"
)

// maxArguments keeps a list of IDs well below the kernel's limit for a command line.
const maxArguments = 5000

var errIncomplete = errors.New("restic cannot list all snapshots")

// Snapshot describes a snapshot in the repository.
type Snapshot struct {
	ID   string
	Time time.Time
	Tags []string
	// Excludes has the patterns of the backup. See ReadBytes.
	Excludes []string
	Summary  Summary
	// IsCorrupt means that only the ID is known.
	IsCorrupt bool
}

// Summary has the totals of the regular files, as restic has counted them during the save.
type Summary struct {
	Files int64 `json:"total_files_processed"`
	Bytes int64 `json:"total_bytes_processed"`
}

// Snapshots returns the snapshots with a tag, oldest first, or all if tag is empty. It takes no lock.
// Snapshots whose own file is corrupt come last, because they may have had the tag.
func (r *Repository) Snapshots(ctx context.Context, tag string) ([]Snapshot, error) {
	list, err := r.list(ctx, tag)
	if errors.Is(err, errIncomplete) { // another process may have just removed a snapshot
		return r.list(ctx, tag)
	}
	return list, err
}

func (r *Repository) list(ctx context.Context, tag string) ([]Snapshot, error) {
	var omitted string
	var list, corrupt []Snapshot
	var malformed error
	c := command{args: []string{"snapshots", "--json"}, isRead: true, onStderr: func(line string) {
		if isOmission(line) {
			omitted = line
		} else if m := ignoredPattern().FindStringSubmatch(line); m != nil {
			corrupt = append(corrupt, Snapshot{ID: m[1], IsCorrupt: true})
		}
	}}
	if tag != "" {
		c.args = append(c.args, "--tag="+tag)
	}
	decode := func(stdout io.Reader) error {
		list, malformed = decodeSnapshots(stdout) // a failure of restic takes precedence
		return nil
	}
	compare := func(out *output) error {
		if malformed != nil {
			return fmt.Errorf("cannot read restic's list of snapshots: %w", malformed)
		}
		if omitted != "" {
			return out.explain(errIncomplete, omitted, checkTarget)
		}
		return nil
	}
	if _, err := r.read(ctx, compare, source{c, decode}); err != nil {
		return nil, err
	}
	slices.SortStableFunc(list, func(a, b Snapshot) int { return a.Time.Compare(b.Time) })
	return append(list, corrupt...), nil
}

var ignoredPattern = lazy.Regexp(`^Ignoring "([0-9a-f]{64})"`)

// isOmission recognizes the warnings with which restic skips sound snapshots and still exits with 0.
func isOmission(line string) bool {
	return strings.HasPrefix(line, "could not load snapshots") || strings.HasPrefix(line, "Ignoring ") && !corruptionPattern.MatchString(line)
}

// decodeSnapshots reads one element at a time, because most of the text is unused statistics.
func decodeSnapshots(from io.Reader) (list []Snapshot, err error) {
	decoder := json.NewDecoder(from)
	if token, err := decoder.Token(); token != json.Delim('[') {
		return nil, cmp.Or(err, errors.New("it is not an array"))
	}
	for decoder.More() {
		var s Snapshot
		if err := decoder.Decode(&s); err != nil {
			return nil, err
		}
		if err := checkIDs(s.ID); err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	_, err = decoder.Token()
	return list, err
}

// Forget removes snapshots, but not their data. It is idempotent.
func (r *Repository) Forget(ctx context.Context, ids []string) error {
	if err := checkIDs(ids...); err != nil {
		return err
	}
	for batch := range slices.Chunk(ids, maxArguments) {
		out, err := r.locked(ctx, command{args: append([]string{"forget"}, batch...)})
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

// Prune removes the data that no snapshot uses, and the caches that were unused for 30 days.
func (r *Repository) Prune(ctx context.Context) error {
	out, err := r.locked(ctx, command{args: []string{"prune", "--cleanup-cache"}})
	if err == nil && strings.HasPrefix(out.failedRequest, "Remove(") {
		return out.explain(errors.New("cannot remove unused data"), out.failedRequest, allowDeletion)
	}
	return err
}
