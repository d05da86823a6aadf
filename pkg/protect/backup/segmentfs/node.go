package segmentfs

import (
	"slices"
	"strconv"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// node is the inode number of a file or a directory. It encodes the position, so the tree needs no table of nodes, and
// a segment has the same number in each backup. restic would read a file again whose number has changed.
//
// The lowest three bits have the kind, the next two the shard, and the rest the offset in segments.
type node uint64

const (
	rootKind = fuse.FUSE_ROOT_ID + iota
	sizeKind
	shardKind
	folderKind
	segmentKind
)

func nodeOf(kind, shard, offset int64) node { return node(kind | shard<<3 | offset/segment.Bytes<<5) }

func (n node) kind() int64   { return int64(n & 7) }
func (n node) shard() int64  { return int64(n >> 3 & 3) }
func (n node) offset() int64 { return int64(n>>5) * segment.Bytes }

func (n node) name() string {
	switch n.kind() {
	case sizeKind:
		return segment.SizeName
	case shardKind:
		return strconv.FormatInt(n.shard(), 10)
	}
	return segment.Name(n.offset())
}

// children returns the entries of a directory. All shards exist, but only the folders that have segments.
func (t *Tree) children(dir node) (list []node) {
	switch dir.kind() {
	case rootKind:
		for shard := range int64(segment.Shards) {
			list = append(list, nodeOf(shardKind, shard, 0))
		}
		list = append(list, sizeKind)
	case shardKind:
		for i := 0; i < len(t.layout.Segments); {
			offset := t.layout.Segments[i].Offset
			if i++; segment.ShardOf(offset) == dir.shard() {
				start := offset - offset%segment.FolderBytes
				list = append(list, nodeOf(folderKind, dir.shard(), start))
				i, _ = t.layout.Find(start + segment.FolderBytes)
			}
		}
	case folderKind:
		first, _ := t.layout.Find(dir.offset())
		last, _ := t.layout.Find(dir.offset() + segment.FolderBytes)
		for _, s := range t.layout.Segments[first:last] {
			if segment.ShardOf(s.Offset) == dir.shard() {
				list = append(list, nodeOf(segmentKind, dir.shard(), s.Offset))
			}
		}
	}
	return list
}

// lookUp is rarely needed, because the kernel caches the entries of each listing.
func (t *Tree) lookUp(dir node, name string) (_ node, exists bool) {
	list := t.children(dir)
	if i := slices.IndexFunc(list, func(n node) bool { return n.name() == name }); i >= 0 {
		return list[i], true
	}
	return 0, false
}

func (t *Tree) attributes(n node) fuse.Attr {
	var length, version int64
	switch n.kind() {
	case sizeKind:
		length, version = int64(len(t.layout.SizeText())), t.layout.Version
	case segmentKind:
		i, _ := t.layout.Find(n.offset())
		length, version = t.layout.Length(n.offset()), t.layout.Segments[i].Version
	default:
		return fuse.Attr{Ino: uint64(n), Mode: fuse.S_IFDIR | 0o700, Nlink: 1}
	}
	return fuse.Attr{Ino: uint64(n), Mode: fuse.S_IFREG | 0o600, Nlink: 1, Size: uint64(length), Mtime: uint64(version / 1e9), Mtimensec: uint32(version % 1e9)}
}
