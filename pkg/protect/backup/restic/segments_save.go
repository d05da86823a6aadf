package restic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segmentfs"
)

const modprobeTimeout = time.Minute

// CheckFUSE returns an error unless SaveSegments can work in this process. It loads the kernel's module if necessary,
// and mounts an empty tree, because a container or a security module can forbid each step.
func (r *Repository) CheckFUSE(ctx context.Context) error {
	tryMount := func() error {
		tree := segmentfs.New(nil, segment.Layout{})
		err := run.OnOwnThread(func() error {
			return withMount(tree.Mount, filepath.Join(r.config.WorkDir, segment.Root), func() error { return nil })
		})
		return cmp.Or(err, tree.Wait())
	}
	err := tryMount()
	if errors.Is(err, segmentfs.ErrNoDevice) {
		ctx, cancel := context.WithTimeout(ctx, modprobeTimeout)
		defer cancel()
		if _, failure := r.config.Runner.Run(ctx, run.Cmd{Tool: "modprobe", Args: []string{"fuse"}}); failure != nil {
			return fmt.Errorf("%w (%s): install the kernel's module fuse", err, shorten(failure.Error()))
		}
		err = tryMount()
	}
	if err != nil {
		return fmt.Errorf("%w: allow Tarn to use FUSE", err)
	}
	return nil
}

// SaveSegments saves a disk as segment.Root. restic takes each segment from the parent that has the same version there.
// Without a parent, it reads all segments. The error is ErrUnfitParent if the repository has lost data of the parent.
func (r *Repository) SaveSegments(ctx context.Context, device gaps.Disk, l segment.Layout, parent string, tags []string, p Progress) (Saved, error) {
	if size, err := device.Seek(0, io.SeekEnd); err != nil || size != l.DiskBytes {
		return Saved{}, cmp.Or(err, fmt.Errorf("the disk has %d bytes instead of %d: retry the backup", size, l.DiskBytes))
	}
	tree := segmentfs.New(device, l)
	saved, err := r.saveTree(ctx, tree.Mount, l, parent, tags, p)
	if err := cmp.Or(tree.Wait(), err); err != nil {
		return Saved{}, err
	}
	if saved.ReadBytes, err = tree.ReadBytes(parent == ""); err != nil {
		return Saved{}, err
	}
	return saved, nil
}

// saveTree checks restic's totals, because restic exits with 0 if a file vanishes or ends early.
func (r *Repository) saveTree(ctx context.Context, m Mount, l segment.Layout, parent string, tags []string, p Progress) (Saved, error) {
	base := "--force"
	if parent != "" {
		if err := checkIDs(parent); err != nil {
			return Saved{}, err
		}
		base = "--parent=" + parent
	}
	out, err := r.save(ctx, command{args: []string{base, segment.Root}, mount: m, mountName: segment.Root, progress: p}, tags)
	if errors.Is(err, errUnreadable) && out.files.hasLostParent {
		return Saved{}, ErrUnfitParent
	} else if err != nil {
		return Saved{}, err
	}
	files, bytes := int64(len(l.Segments))+1, int64(len(l.SizeText()))
	for _, s := range l.Segments {
		bytes += l.Length(s.Offset)
	}
	if got := out.summary; got.FilesProcessed != files || got.BytesProcessed != bytes {
		return Saved{}, fmt.Errorf("restic saved %d files with %d bytes instead of %d with %d: retry the backup", got.FilesProcessed, got.BytesProcessed, files, bytes)
	}
	return out.saved(), nil
}
