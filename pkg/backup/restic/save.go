package restic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// SaveFiles saves a filesystem as /data, and returns the snapshot's ID. It skips the files that are unchanged since
// the parent. If files are unreadable, it saves the others, and returns the ID with an IncompleteError.
func (r *Repository) SaveFiles(ctx context.Context, m Mount, parent Parent, tags []string, p Progress) (string, error) {
	if parent.ID != "" {
		if id, err := r.saveChanges(ctx, m, parent, tags, p); !errors.Is(err, errUnfitParent) {
			return id, err
		}
	}
	return r.saveFiles(ctx, m, "--force", tags, p)
}

// errUnfitParent means that all files must be read.
var errUnfitParent = errors.New("restic cannot use the earlier backup: run `tarn backup verify`")

func (r *Repository) saveChanges(ctx context.Context, m Mount, parent Parent, tags []string, p Progress) (string, error) {
	if err := checkIDs(parent.ID); err != nil {
		return "", err
	}
	recent, isKnown, err := r.findRecent(ctx, m, parent)
	if err != nil || !isKnown {
		return "", cmp.Or(err, errUnfitParent)
	}
	id, incomplete := r.saveFiles(ctx, m, "--parent="+parent.ID, tags, p)
	if id == "" {
		return "", incomplete
	}
	if isEqual, err := r.hasContentOf(ctx, id, m, recent); !isEqual {
		return "", cmp.Or(err, errUnfitParent)
	}
	return id, incomplete
}

func (r *Repository) saveFiles(ctx context.Context, m Mount, base string, tags []string, p Progress) (string, error) {
	out, err := r.save(ctx, command{args: []string{base, filesName}, mount: m, progress: p}, tags)
	switch {
	case err == nil:
		return out.summary.SnapshotID, nil
	case !errors.Is(err, errUnreadable) || out.files.first == "" || checkIDs(out.summary.SnapshotID) != nil:
		return "", err
	case out.files.hasLostParent:
		return "", errUnfitParent
	}
	return out.summary.SnapshotID, &IncompleteError{out.files.missing}
}

// SaveImage saves a whole device as ImageName, and returns the snapshot's ID. The device must have
// size bytes. restic reads it directly, so a read error cannot pass for the end of the data.
func (r *Repository) SaveImage(ctx context.Context, device *os.File, size int64, tags []string, p Progress) (string, error) {
	if _, err := device.Seek(0, io.SeekStart); err != nil {
		return "", fmt.Errorf("cannot read the disk: %w", err)
	}
	return r.saveStdin(ctx, command{device: device, progress: p}, ImageName, size, tags)
}

// SaveBytes saves one file, which must not be empty, and returns the snapshot's ID. See Snapshot.Content.
func (r *Repository) SaveBytes(ctx context.Context, name string, content []byte, tags []string) (string, error) {
	args, err := copyArguments(content)
	if err != nil {
		return "", err
	}
	return r.saveStdin(ctx, command{args: args, stdin: content}, name, int64(len(content)), tags)
}

func (r *Repository) saveStdin(ctx context.Context, c command, name string, size int64, tags []string) (string, error) {
	c.args = append(c.args, "--stdin", "--stdin-filename="+name)
	out, err := r.save(ctx, c, tags)
	if err != nil {
		return "", err
	}
	if out.summary.BytesProcessed != size {
		return "", fmt.Errorf("restic read %d bytes of %s instead of %d: retry the backup", out.summary.BytesProcessed, name, size)
	}
	return out.summary.SnapshotID, nil
}

// save also returns the output with errUnreadable.
func (r *Repository) save(ctx context.Context, c command, tags []string) (*output, error) {
	c.args = append([]string{"backup", "--json", "--no-scan"}, c.args...)
	for _, tag := range tags {
		if tag == "" || tag != strings.TrimSpace(tag) || strings.Contains(tag, ",") {
			return nil, fmt.Errorf("restic cannot store the tag %q", tag)
		}
		c.args = append(c.args, "--tag="+tag)
	}
	out, err := r.locked(ctx, c)
	switch {
	case err != nil:
		return out, err
	case out.files.first != "":
		return out, out.unreadable(out.files.first)
	case checkIDs(out.summary.SnapshotID) != nil:
		return nil, errors.New("restic reported no snapshot: retry the backup")
	}
	return out, nil
}
