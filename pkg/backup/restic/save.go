package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// SaveFiles saves a filesystem as /data, and returns the snapshot's ID. It skips the files that are
// unchanged since parent, which must be empty or exist. An unreadable file is an error.
func (r *Repository) SaveFiles(ctx context.Context, m Mount, parent string, tags []string, p Progress) (string, error) {
	base := "--force"
	if parent != "" {
		if err := checkIDs(parent); err != nil {
			return "", err
		}
		base = "--parent=" + parent
	}
	summary, err := r.save(ctx, command{args: []string{base, filesName}, mount: m, progress: p}, tags)
	return summary.SnapshotID, err
}

// SaveImage saves a whole device as ImageName, and returns the snapshot's ID. The device must have
// size bytes. restic reads it directly, so a read error cannot pass for the end of the data.
func (r *Repository) SaveImage(ctx context.Context, device *os.File, size int64, tags []string, p Progress) (string, error) {
	if _, err := device.Seek(0, io.SeekStart); err != nil {
		return "", fmt.Errorf("cannot read the disk: %w", err)
	}
	return r.saveStdin(ctx, command{device: device, progress: p}, ImageName, size, tags)
}

// SaveBytes saves one file, which must not be empty, and returns the snapshot's ID.
func (r *Repository) SaveBytes(ctx context.Context, name string, content []byte, tags []string) (string, error) {
	return r.saveStdin(ctx, command{stdin: content}, name, int64(len(content)), tags)
}

func (r *Repository) saveStdin(ctx context.Context, c command, name string, size int64, tags []string) (string, error) {
	c.args = []string{"--stdin", "--stdin-filename=" + name}
	summary, err := r.save(ctx, c, tags)
	if err == nil && summary.BytesProcessed != size {
		return "", fmt.Errorf("restic read %d bytes of %s instead of %d: retry the backup", summary.BytesProcessed, name, size)
	}
	return summary.SnapshotID, err
}

func (r *Repository) save(ctx context.Context, c command, tags []string) (status, error) {
	c.args = append([]string{"backup", "--json", "--no-scan"}, c.args...)
	for _, tag := range tags {
		if tag == "" || tag != strings.TrimSpace(tag) || strings.Contains(tag, ",") {
			return status{}, fmt.Errorf("restic cannot store the tag %q", tag)
		}
		c.args = append(c.args, "--tag="+tag)
	}
	out, err := r.locked(ctx, c)
	if err != nil {
		return status{}, err
	}
	if out.firstFile != "" {
		return status{}, out.unreadable(out.firstFile)
	}
	if !idPattern().MatchString(out.summary.SnapshotID) {
		return status{}, errors.New("restic reported no snapshot: retry the backup")
	}
	return out.summary, nil
}
