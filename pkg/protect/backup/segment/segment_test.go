package segment

import (
	"maps"
	"math"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

const blockBytes = Bytes / 4

// model has the allocated blocks of a disk by offset. Only the last byte of a block can differ from zero.
type model map[int64]byte

func (m model) ReadAt(p []byte, offset int64) (int, error) {
	clear(p)
	p[len(p)-1] = m[offset+int64(len(p))-blockBytes]
	return len(p), nil
}

func (m model) content(l Layout, offset int64) string {
	var text []byte
	for at := offset; at < offset+l.Length(offset); at += blockBytes {
		text = append(text, m[at])
	}
	return string(text)
}

// change returns the offsets of the blocks that it has written or discarded.
func (m model) change(t *rapid.T, size int64) map[int64]bool {
	changed := map[int64]bool{}
	for _, value := range rapid.SliceOfN(rapid.IntRange(-3, 3), 0, 4).Draw(t, "values") {
		start := rapid.Int64Range(0, size/blockBytes-1).Draw(t, "block") * blockBytes
		for at, end := start, min(size, start+rapid.Int64Range(1, 9).Draw(t, "blocks")*blockBytes); at < end; at += blockBytes {
			if m[at], changed[at] = byte(value), true; value < 0 {
				delete(m, at)
			}
		}
	}
	return changed
}

// send reports each run of data or of holes that has a changed block, in any order.
func (m model) send(t *rapid.T, u *Update, isChanged func(offset int64) bool) Layout {
	isAllocated := func(at int64) bool { _, ok := m[at]; return ok }
	var records []func()
	for end := int64(0); end < u.next.DiskBytes; {
		start := end
		for end += blockBytes; end < u.next.DiskBytes && isAllocated(end) == isAllocated(start) && isChanged(end) == isChanged(start); {
			end += blockBytes
		}
		switch stop := end; {
		case isAllocated(start) && isChanged(start):
			records = append(records, func() { u.Write(start, stop) })
		case !isAllocated(start) && stop == u.next.DiskBytes:
			records = append(records, func() { u.Free(start, math.MaxInt64) })
		case isChanged(start):
			records = append(records, func() { u.Free(start, stop) })
		}
	}
	for _, record := range rapid.Permutation(records).Draw(t, "order") {
		record()
	}
	l, err := u.Layout(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// A chain of backups equals its disk until a stream omits a change. An audit then counts the wrong segments.
func TestChainOfBackups(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const backups = 8
		disk, size, base, saved := model{}, int64(9*blockBytes), Layout{}, map[int64]string{}
		for version := int64(1); version <= backups; version++ {
			size += rapid.Int64Range(0, 2).Draw(t, "growth") * blockBytes
			changed := disk.change(t, size)
			if version == backups {
				disk.change(t, size)
			}
			predicted := disk.send(t, NewUpdate(base, size, version), func(at int64) bool { return changed[at] })
			actual := disk.send(t, NewUpdate(Layout{}, size, version), func(int64) bool { return true })
			parent, modified, wrong := maps.Clone(saved), map[int64]bool{}, 0
			for offset := int64(0); offset < size; offset += Bytes {
				want := disk.content(actual, offset)
				switch i, exists := predicted.Find(offset); {
				case !exists:
					saved[offset] = model{}.content(actual, offset)
				case predicted.Segments[i].Version == version:
					saved[offset] = want
				}
				if _, exists := actual.Find(offset); exists {
					modified[offset] = parent[offset] != want
				}
				if saved[offset] != want {
					wrong++
				}
			}
			missed, err := CountMissed(t.Context(), disk, predicted, actual, modified)
			if err != nil || missed < wrong || version < backups && missed > 0 {
				t.Fatalf("backup %d has %d wrong segments, and the audit counts %d: %v", version, wrong, missed, err)
			}
			base = predicted
		}
	})
}

func TestOnlyChangedSegmentsAreRenewed(t *testing.T) {
	base := Layout{DiskBytes: 1<<50 + 512, Segments: []Segment{{0, 1}, {Bytes, 1}, {2 * Bytes, 1}, {4 * Bytes, 1}, {1 << 50, 1}}}
	u := NewUpdate(base, base.DiskBytes, 2)
	u.Write(Bytes, 2*Bytes)
	u.Free(3*Bytes, 1<<50)
	u.Free(base.DiskBytes, math.MaxInt64)
	u.Write(base.DiskBytes, base.DiskBytes+Bytes)
	l, err := u.Layout(t.Context(), strings.NewReader(""))
	if want := [4]Segment{{0, 1}, {Bytes, 2}, {2 * Bytes, 1}, {1 << 50, 1}}; err != nil || len(l.Segments) != len(want) || [4]Segment(l.Segments) != want {
		t.Errorf("got %v, %v", l, err)
	}
	u.Free(0, 512)
	if _, err := u.Layout(t.Context(), strings.NewReader("")); err == nil {
		t.Error("an unreadable segment counts as empty")
	}
}

func TestStoredFormat(t *testing.T) {
	const offset, file = 3<<30 + 36<<20, "/disk/1/0000003221225472/0000003258974208"
	if got, ok := ParsePath(file); !ok || got != offset {
		t.Errorf("got %d, %t", got, ok)
	}
	for _, other := range []string{"/disk/size", strings.Replace(file, "/1/", "/2/", 1), Path(512), Path(-Bytes)} {
		if _, ok := ParsePath(other); ok {
			t.Errorf("%s counts as a segment", other)
		}
	}
	// The digest is the start of `printf '4194816\n0 4194304\n4194304 512\n' | sha256sum`.
	l := Layout{DiskBytes: Bytes + 512, Segments: []Segment{{0, 7}, {Bytes, 8}}}
	if got := l.Summary(); got != (Summary{4194304, 2, "890179f7dcc359691c3207c1e248080f"}) {
		t.Errorf("got %v", got)
	}
}
