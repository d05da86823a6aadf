// Package segment divides a disk into the files that restic saves, and derives the files of a backup from those of the
// previous one. It uses neither ZFS nor restic.
//
// The names and the numbers in this file are part of the stored format.
package segment

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strconv"
)

const (
	// Root is the directory of a disk in a restic snapshot.
	Root = "disk"
	// SizeName is the file in Root that has the disk's size as a decimal number.
	SizeName = "size"
	// Bytes is the length of a segment. Only the one at the end of a disk can be shorter.
	Bytes = 4 << 20
	// Shards is the number of directories in Root, to which the stripes of the disk belong in rotation. `restic dump`
	// fetches one file at a time, so a restore runs one process for each shard.
	Shards = 3
	// StripeBytes is long enough for ZFS to read and write each shard sequentially.
	StripeBytes = 8 * Bytes
	// FolderBytes is the part of the disk that one directory in each shard covers. restic stores the whole list of a
	// directory again after a change, so each has at most 256 files.
	FolderBytes = Shards * 256 * Bytes
)

// Segment is a part of a disk that has allocated blocks.
type Segment struct {
	Offset int64
	// Version is the file's mtime in nanoseconds. restic reads the file only if its parent has another one.
	Version int64
}

// VersionOf returns the version of the segments that a ZFS snapshot has changed. A counter or a clock could repeat
// after a rollback. The result is a time between 1970 and 2001, which all filesystems can store.
func VersionOf(guid uint64) int64 { return int64(guid % 1e18) }

// ShardOf returns the shard of the segment at an offset.
func ShardOf(offset int64) int64 { return offset / StripeBytes % Shards }

// Name returns the name of the segment or the folder at an offset. The zeros make restic read them in order.
func Name(offset int64) string { return fmt.Sprintf("%016d", offset) }

// ShardPath returns the directory of a shard in a restic snapshot.
func ShardPath(shard int64) string { return fmt.Sprintf("/%s/%d", Root, shard) }

// Path returns the file of a segment in a restic snapshot, such as /disk/1/0000000000000000/0000000033554432.
func Path(offset int64) string {
	return ShardPath(ShardOf(offset)) + "/" + Name(offset-offset%FolderBytes) + "/" + Name(offset)
}

// ParsePath is the inverse of Path.
func ParsePath(file string) (offset int64, ok bool) {
	offset, err := strconv.ParseInt(path.Base(file), 10, 64)
	return offset, err == nil && offset >= 0 && offset%Bytes == 0 && Path(offset) == file
}

// Layout lists the segments of a disk. The rest of the disk has only zeros.
type Layout struct {
	DiskBytes int64
	// Version is that of the renewed segments, which restic must read.
	Version int64
	// Segments is sorted by offset.
	Segments []Segment
}

// Sort restores the order of the segments.
func (l Layout) Sort() {
	slices.SortFunc(l.Segments, func(a, b Segment) int { return cmp.Compare(a.Offset, b.Offset) })
}

// Find returns the index of the segment at an offset, or else of the next one.
func (l Layout) Find(offset int64) (index int, exists bool) {
	return slices.BinarySearchFunc(l.Segments, offset, func(s Segment, offset int64) int { return cmp.Compare(s.Offset, offset) })
}

// Length returns the length of the segment at an offset.
func (l Layout) Length(offset int64) int64 { return min(Bytes, l.DiskBytes-offset) }

// SizeText returns the content of the file SizeName.
func (l Layout) SizeText() []byte { return fmt.Appendln(nil, l.DiskBytes) }

// Summary identifies the files of a layout, because a lost segment would otherwise pass for a hole.
type Summary struct {
	SegmentBytes int64 `json:"segmentBytes"`
	Count        int64 `json:"count"`
	// Digest covers the size of the disk, and the offsets and lengths. restic itself verifies the content.
	Digest string `json:"digest"`
}

// Summary returns the layout's summary, which does not depend on the versions.
func (l Layout) Summary() Summary {
	sum := sha256.New()
	sum.Write(l.SizeText())
	for _, s := range l.Segments {
		sum.Write(fmt.Appendln(nil, s.Offset, l.Length(s.Offset)))
	}
	return Summary{Bytes, int64(len(l.Segments)), fmt.Sprintf("%.16x", sum.Sum(nil))}
}

// Stored identifies the segments of a backup.
type Stored struct {
	// ID is that of the restic snapshot.
	ID        string
	DiskBytes int64
	Summary
}
