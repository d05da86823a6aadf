package segmentfs

import (
	"strings"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// The tests that mount a tree need root, and are in pkg/protect/backup/restic.

func TestShortReadOfTheDiskFails(t *testing.T) {
	tree := New(strings.NewReader("abc"), segment.Layout{DiskBytes: 4, Segments: []segment.Segment{{}}})
	if _, status := tree.read(0, 0, make([]byte, 9)); status != fuse.EIO || tree.err == nil {
		t.Errorf("got %v, %v", status, tree.err)
	}
}

func TestSegmentCountsAsReadOnlyWithoutAGap(t *testing.T) {
	tree := New(strings.NewReader("abcd"), segment.Layout{DiskBytes: 4, Version: 1, Segments: []segment.Segment{{}}})
	for _, position := range []int64{2, 0, 0, 2} {
		if _, err := tree.ReadBytes(true); err == nil {
			t.Fatalf("the segment is complete before the read at %d", position)
		}
		tree.read(0, position, make([]byte, 2))
	}
	if got, err := tree.ReadBytes(true); got != 4 || err != nil {
		t.Errorf("got %d, %v", got, err)
	}
}

func TestEachSegmentHasItsPath(t *testing.T) {
	l := segment.Layout{DiskBytes: 1 << 50}
	for offset := int64(0); offset < l.DiskBytes; offset = 2*offset + segment.Bytes {
		l.Segments = append(l.Segments, segment.Segment{Offset: offset, Version: offset / segment.Bytes * 1e9})
	}
	tree := New(nil, l)
	for _, s := range l.Segments {
		n := node(rootKind)
		for _, name := range strings.Split(segment.Path(s.Offset), "/")[2:] {
			n, _ = tree.lookUp(n, name)
		}
		if a := tree.attributes(n); a.Size != segment.Bytes || a.ModTime().UnixNano() != s.Version {
			t.Errorf("%s has %v", segment.Path(s.Offset), a)
		}
	}
}
