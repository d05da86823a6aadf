package restic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Saved is the result of a save.
type Saved struct {
	// ID is that of the new snapshot.
	ID string
	// ReadBytes counts the data that was read from the volume. It is an estimate for files with a parent.
	// UploadedBytes counts the new data in the repository, after compression.
	ReadBytes, UploadedBytes int64
	// Hollow has the inode numbers of some files that have a size, but no data.
	Hollow []uint64
}

func (o *output) saved() Saved {
	return Saved{ID: o.summary.SnapshotID, ReadBytes: o.summary.BytesProcessed, UploadedBytes: o.summary.BytesAdded}
}

// SaveFiles saves a filesystem as /data. It skips the files that are unchanged since
// the parent. If files are unreadable, it saves the others, and returns the result with an IncompleteError.
func (r *Repository) SaveFiles(ctx context.Context, m Mount, parent Parent, tags []string, p Progress) (Saved, error) {
	if parent.ID != "" {
		if saved, err := r.saveChanges(ctx, m, parent, tags, p); !errors.Is(err, ErrUnfitParent) {
			return saved, err
		}
	}
	return r.saveFiles(ctx, m, "--force", tags, p)
}

// ErrUnfitParent means that all files must be read.
var ErrUnfitParent = errors.New("restic cannot use the earlier backup: run `tarn backup verify`")

func (r *Repository) saveChanges(ctx context.Context, m Mount, parent Parent, tags []string, p Progress) (Saved, error) {
	if err := checkIDs(parent.ID); err != nil {
		return Saved{}, err
	}
	recent, isKnown, err := r.findRecent(ctx, m, parent)
	if err != nil || !isKnown {
		return Saved{}, cmp.Or(err, ErrUnfitParent)
	}
	saved, incomplete := r.saveFiles(ctx, m, "--parent="+parent.ID, tags, p)
	if saved.ID == "" {
		return Saved{}, incomplete
	}
	if isEqual, err := r.hasContentOf(ctx, saved.ID, m, recent.paths); !isEqual {
		return Saved{}, cmp.Or(err, ErrUnfitParent)
	}
	saved.ReadBytes = recent.changedBytes // restic's total includes the files that it has skipped
	if incomplete == nil {
		saved.Hollow = recent.hollow
	}
	return saved, incomplete
}

func (r *Repository) saveFiles(ctx context.Context, m Mount, base string, tags []string, p Progress) (Saved, error) {
	out, err := r.save(ctx, command{args: []string{base, filesName}, mount: m, progress: p}, tags)
	switch {
	case err == nil:
		return out.saved(), nil
	case !errors.Is(err, errUnreadable) || out.files.first == "" || checkIDs(out.summary.SnapshotID) != nil:
		return Saved{}, err
	case out.files.hasLostParent:
		return Saved{}, ErrUnfitParent
	}
	return out.saved(), &IncompleteError{out.files.missing}
}

// SaveImage saves a whole device as ImageName. The device must have
// size bytes. restic reads it directly, so a read error cannot pass for the end of the data. After one, the error
// wraps unix.EIO.
func (r *Repository) SaveImage(ctx context.Context, device *os.File, size int64, tags []string, p Progress) (Saved, error) {
	if _, err := device.Seek(0, io.SeekStart); err != nil {
		return Saved{}, fmt.Errorf("cannot read the disk: %w", err)
	}
	saved, err := r.saveStdin(ctx, command{device: device, progress: p}, ImageName, size, tags)
	if err != nil && strings.Contains(err.Error(), "/dev/stdin: "+unix.EIO.Error()) {
		return Saved{}, fmt.Errorf("cannot read the disk: %w", unix.EIO)
	}
	return saved, err
}

// SaveImageFrom is like SaveImage, but passes the data through this process.
func (r *Repository) SaveImageFrom(ctx context.Context, disk io.ReaderAt, size int64, tags []string, p Progress) (Saved, error) {
	from, to, err := os.Pipe()
	if err != nil {
		return Saved{}, fmt.Errorf("cannot pass the disk to restic: %w", err)
	}
	copied := make(chan error, 1)
	go func() {
		n, err := io.Copy(to, io.NewSectionReader(disk, 0, size))
		if errors.Is(err, unix.EPIPE) {
			err = nil // restic has ended, and has its own error
		} else if err != nil {
			err = fmt.Errorf("cannot read the disk at byte %d: %w: check the pool with `zpool status -v`", n, err)
		}
		copied <- cmp.Or(err, to.Close())
	}()
	saved, err := r.saveStdin(ctx, command{device: from, progress: p}, ImageName, size, tags)
	if err := cmp.Or(from.Close(), <-copied, err); err != nil {
		return Saved{}, err
	}
	return saved, nil
}

// SaveBytes saves one file, which must not be empty, and returns the snapshot's ID. See ReadBytes.
func (r *Repository) SaveBytes(ctx context.Context, name string, content []byte, tags []string) (string, error) {
	args, err := copyArguments(content)
	if err != nil {
		return "", err
	}
	saved, err := r.saveStdin(ctx, command{args: args, stdin: content}, name, int64(len(content)), tags)
	return saved.ID, err
}

func (r *Repository) saveStdin(ctx context.Context, c command, name string, size int64, tags []string) (Saved, error) {
	c.args = append(c.args, "--stdin", "--stdin-filename="+name)
	out, err := r.save(ctx, c, tags)
	if err != nil {
		return Saved{}, err
	}
	if out.summary.BytesProcessed != size {
		return Saved{}, fmt.Errorf("restic read %d bytes of %s instead of %d: retry the backup", out.summary.BytesProcessed, name, size)
	}
	return out.saved(), nil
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
