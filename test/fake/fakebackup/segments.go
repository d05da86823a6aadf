package fakebackup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/sendstream"
	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// The text of a fake disk lies within its first segment.

// Receives implements backup.ZFS.
func (z *ZFS) Receives(context.Context, string) (zfs.Receives, error) {
	z.locked(func() { z.Searches++ })
	return z.Received, z.HistoryErr
}

// CheckRanges implements backup.ZFS.
func (z *ZFS) CheckRanges(isEncrypted bool) error {
	if isEncrypted {
		return z.EncryptedErr
	}
	return nil
}

// baseOf checks the GUIDs of a stream, and returns the text of its base.
func (z *ZFS) baseOf(ctx context.Context, s zfs.SendSpec, want sendstream.GUIDs) (text string, err error) {
	dataset, _, _ := zfs.CutSnapshot(s.Snapshot)
	history, err := z.History(ctx, dataset)
	guids := map[string]string{"": "0"}
	for _, d := range history {
		guids[d.Name], _ = d.Value("guid")
	}
	switch {
	case err != nil || z.SendErr != nil:
		return "", cmp.Or(err, z.SendErr)
	case s.From == "" && z.FullSendErr != nil:
		return "", z.FullSendErr
	case guids[s.From] != fmt.Sprint(want.From) || guids[s.Snapshot] != fmt.Sprint(want.To):
		return "", errors.New("the stream has other GUIDs")
	}
	z.locked(func() { text = z.marked[guids[s.From]] })
	return text, nil
}

// FileInode is the inode number of the one file in a fake filesystem.
const FileInode = 2

// ChangedObjects implements backup.ZFS. It reports the file if the texts differ.
func (z *ZFS) ChangedObjects(ctx context.Context, s zfs.SendSpec, want sendstream.GUIDs) ([]uint64, error) {
	marked, err := z.baseOf(ctx, s, want)
	var text string
	z.locked(func() { text = z.frozen[s.Snapshot] })
	if err != nil || text == marked {
		return nil, err
	}
	return []uint64{FileInode}, nil
}

// ReadRanges implements backup.ZFS. It reports a change if the texts differ.
func (z *ZFS) ReadRanges(ctx context.Context, s zfs.SendSpec, want sendstream.GUIDs, visit func(sendstream.Range)) error {
	marked, err := z.baseOf(ctx, s, want)
	var zvol string
	z.locked(func() { zvol = z.lastZvol })
	switch text := z.Read(zvol); {
	case err != nil:
		return err
	case text == marked, z.OmitsChanges && s.From != "":
	case text == "":
		visit(sendstream.Range{End: math.MaxInt64, IsHole: true})
	default:
		visit(sendstream.Range{End: int64(len(text))})
	}
	return nil
}

// CheckFUSE implements target.Repository.
func (r *Repository) CheckFUSE(context.Context) error { return r.NoFUSE }

func (r *Repository) layout(id string) (l segment.Layout) {
	r.locked(func() { l = r.layouts[id] })
	return l
}

// SaveSegments implements target.Repository. Like restic, it keeps the parent's text if the version is the same.
func (r *Repository) SaveSegments(ctx context.Context, device gaps.Disk, l segment.Layout, parent string, tags []string, _ restic.Progress) (saved restic.Saved, err error) {
	err = r.onDataset(ctx, "read", nil, func(string) error {
		before, _ := r.Get(parent)
		content, err := []byte(before.Content), error(nil)
		if !slices.Equal(l.Segments, r.layout(parent).Segments) {
			content, err = readText(device, min(l.DiskBytes, int64(len(l.Segments))*segment.Bytes))
			saved.ReadBytes = int64(len(content))
		}
		saved.ID = r.Add(Snapshot{tags, string(content), int(l.Length(0))}, parent)
		r.locked(func() { r.layouts[saved.ID] = l })
		return err
	})
	return saved, err
}

// ListSegments implements target.Repository.
func (r *Repository) ListSegments(ctx context.Context, from segment.Stored) (segment.Layout, error) {
	return r.layout(from.ID), r.command(ctx, "segments", func() error { return r.checkSegments(from) })
}

func (r *Repository) checkSegments(want segment.Stored) error {
	if _, exists := r.Get(want.ID); !exists || r.layout(want.ID).Summary() != want.Summary {
		return errors.New("the snapshot lacks these segments")
	}
	return nil
}

// ModifiedSegments implements target.Repository.
func (r *Repository) ModifiedSegments(ctx context.Context, before, after string) (map[int64]bool, error) {
	a, _ := r.Get(before)
	b, _ := r.Get(after)
	return map[int64]bool{0: a.Content != b.Content}, r.command(ctx, "diff", func() error { return nil })
}

// ReadSegments implements target.Repository.
func (r *Repository) ReadSegments(ctx context.Context, from segment.Stored, write func(offset int64, content io.Reader) error) error {
	return r.onDataset(ctx, "restore", nil, func(string) error {
		content, err := r.Read(from.ID)
		if err = cmp.Or(err, r.checkSegments(from)); err != nil || from.Count == 0 {
			return err
		}
		return write(0, bytes.NewReader(content))
	})
}
