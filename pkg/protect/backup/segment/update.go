package segment

import (
	"bytes"
	"context"
	"fmt"
	"io"
)

// Update collects the changes of a disk, in any order. Its memory grows with the segments, and not with the changes
// or the size of the disk.
type Update struct {
	base, next Layout
	// These sets hold offsets. A hole covers the whole of an emptied segment, and a part of a punched one.
	written, emptied, punched map[int64]bool
}

// NewUpdate begins the layout that follows base, which is zero for a first backup. The disk must not have shrunk.
func NewUpdate(base Layout, diskBytes, version int64) *Update {
	return &Update{base, Layout{DiskBytes: diskBytes, Version: version}, map[int64]bool{}, map[int64]bool{}, map[int64]bool{}}
}

// Write records new data from start up to end.
func (u *Update) Write(start, end int64) {
	for end = min(end, u.next.DiskBytes); start < end; start += Bytes {
		start -= start % Bytes
		u.written[start] = true
	}
}

// Free records a hole from start up to end.
func (u *Update) Free(start, end int64) {
	if start >= u.next.DiskBytes {
		return
	}
	first, _ := u.base.Find(start - start%Bytes)
	last, _ := u.base.Find(end)
	for _, s := range u.base.Segments[first:last] {
		if start <= s.Offset && s.Offset+u.next.Length(s.Offset) <= end {
			u.emptied[s.Offset] = true
		} else {
			u.punched[s.Offset] = true
		}
	}
}

// Layout returns the result. Several small holes can empty a segment over time, so it reads each punched segment
// up to its first data.
func (u *Update) Layout(ctx context.Context, disk io.ReaderAt) (Layout, error) {
	l := u.next
	l.Segments = make([]Segment, 0, len(u.base.Segments)+len(u.written))
	for _, s := range u.base.Segments {
		switch {
		case u.written[s.Offset], u.emptied[s.Offset]:
			continue
		case u.punched[s.Offset]:
			if hasData, err := l.hasData(ctx, disk, s.Offset); err != nil {
				return Layout{}, err
			} else if !hasData {
				continue
			}
			s.Version = l.Version
		case l.Length(s.Offset) != u.base.Length(s.Offset):
			s.Version = l.Version
		}
		l.Segments = append(l.Segments, s)
	}
	for offset := range u.written {
		l.Segments = append(l.Segments, Segment{offset, l.Version})
	}
	l.Sort()
	return l, nil
}

var zeros [64 << 10]byte

// hasData reports whether the segment at an offset has any byte other than zero.
func (l Layout) hasData(ctx context.Context, disk io.ReaderAt, offset int64) (bool, error) {
	buffer := make([]byte, len(zeros))
	for end := offset + l.Length(offset); offset < end; offset += int64(len(buffer)) {
		buffer = buffer[:min(int64(len(buffer)), end-offset)]
		if n, err := disk.ReadAt(buffer, offset); n < len(buffer) {
			return false, fmt.Errorf("cannot read the disk at byte %d: %w: check the pool with `zpool status -v`", offset, err)
		}
		if !bytes.Equal(buffer, zeros[:len(buffer)]) {
			return true, ctx.Err()
		}
	}
	return false, ctx.Err()
}
