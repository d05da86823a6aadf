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
	var filter []string
	if tag != "" {
		filter = []string{"--tag=" + tag}
	}
	list, corrupt, err := r.loadSnapshots(ctx, filter)
	if errors.As(err, new(corruptSnapshotError)) {
		list, corrupt, err = r.loadSoundSnapshots(ctx)
		list = slices.DeleteFunc(list, func(s Snapshot) bool { return tag != "" && !slices.Contains(s.Tags, tag) })
	}
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(list, func(a, b Snapshot) int { return a.Time.Compare(b.Time) })
	for _, id := range corrupt {
		list = append(list, Snapshot{ID: id, IsCorrupt: true})
	}
	return list, nil
}

// corruptSnapshotError means that restic has stopped at a corrupt snapshot, as it does since version 0.20.
type corruptSnapshotError struct {
	error
	shortID string
}

// loadSnapshots runs one process. It returns the IDs of the corrupt snapshots that restic has skipped.
func (r *Repository) loadSnapshots(ctx context.Context, args []string) (list []Snapshot, corrupt []string, err error) {
	var omitted, stoppedAt string
	var malformed error
	c := command{args: append([]string{"snapshots", "--json"}, args...), isRead: true, onStderr: func(line string) {
		if isOmission(line) {
			omitted = line
		} else if m := ignoredPattern().FindStringSubmatch(line); m != nil {
			corrupt = append(corrupt, m[1])
		} else if m := unloadedPattern().FindStringSubmatch(line); m != nil {
			stoppedAt = m[1]
		}
	}}
	decode := func(stdout io.Reader) error {
		list, malformed = decodeSnapshots(stdout) // a failure of restic takes precedence
		return nil
	}
	compare := func(*output) error {
		if malformed != nil {
			return fmt.Errorf("cannot read restic's list of snapshots: %w", malformed)
		}
		return nil
	}
	out, err := r.read(ctx, compare, source{c, decode})
	switch {
	case omitted != "" && ctx.Err() == nil:
		return nil, nil, out.explain(errIncomplete, omitted, checkTarget)
	case err != nil && stoppedAt != "":
		return nil, nil, corruptSnapshotError{err, stoppedAt}
	}
	return list, corrupt, err
}

// loadSoundSnapshots names each snapshot to restic, and leaves out each one at which restic has stopped.
func (r *Repository) loadSoundSnapshots(ctx context.Context) (list []Snapshot, corrupt []string, err error) {
	ids, err := r.fileIDs(ctx, "snapshots")
	for len(ids) > 0 && err == nil {
		batch := ids[:min(len(ids), maxArguments)]
		var loaded []Snapshot
		if loaded, _, err = r.loadSnapshots(ctx, batch); err == nil {
			list, ids = append(list, loaded...), ids[len(batch):]
		} else if stop, ok := errors.AsType[corruptSnapshotError](err); ok {
			if i := slices.IndexFunc(batch, func(id string) bool { return strings.HasPrefix(id, stop.shortID) }); i >= 0 {
				corrupt = append(corrupt, ids[i])
				ids, err = slices.Delete(ids, i, i+1), nil
			}
		}
	}
	return list, corrupt, err
}

// fileIDs lists the repository's files of one kind, such as "index", without reading them. The result is sorted.
func (r *Repository) fileIDs(ctx context.Context, kind string) (ids []string, err error) {
	_, err = r.attempt(ctx, command{args: []string{"list", kind}, isRead: true, onStdout: func(line string) {
		if idPattern().MatchString(line) {
			ids = append(ids, line)
		}
	}})
	slices.Sort(ids)
	return ids, err
}

var (
	ignoredPattern  = lazy.Regexp(`^Ignoring "([0-9a-f]{64})"`)
	unloadedPattern = lazy.Regexp(`^failed to load snapshot ([0-9a-f]{8})`)
)

// isOmission recognizes the messages about a snapshot that restic cannot load, but which may be sound.
// Before version 0.20, restic then still exits with 0.
func isOmission(line string) bool {
	isUnloaded := strings.HasPrefix(line, "Ignoring ") || unloadedPattern().MatchString(line)
	return strings.HasPrefix(line, "could not load snapshots") || isUnloaded && !corruptionPattern.MatchString(line)
}

// soundIDs omits the corrupt snapshots.
func soundIDs(list []Snapshot) (ids []string) {
	for _, s := range list {
		if !s.IsCorrupt {
			ids = append(ids, s.ID)
		}
	}
	return ids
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
