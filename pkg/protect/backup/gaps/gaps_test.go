package gaps

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// faultyDisk fails like a device: it returns the data before the fault with the error.
type faultyDisk struct {
	*bytes.Reader
	fault Gap
	err   error
}

func (d faultyDisk) ReadAt(p []byte, offset int64) (int, error) {
	if offset >= d.fault.End || offset+int64(len(p)) <= d.fault.Start {
		return d.Reader.ReadAt(p, offset)
	}
	n, _ := d.Reader.ReadAt(p[:max(0, d.fault.Start-offset)], offset)
	return n, d.err
}

func TestNamesJoinNeighbors(t *testing.T) {
	got := List{{9, 12}, {0, 4}, {4, 8}, {1, 2}}.Names("why")
	if want := []string{"bytes 0 to 7 (why)", "bytes 9 to 11 (why)"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestReaderReplacesOnlyUnreadablePages(t *testing.T) {
	data, fault := bytes.Repeat([]byte{1}, 5*pageBytes), Gap{pageBytes, 3 * pageBytes}
	want := slices.Clone(data)
	clear(want[fault.Start:fault.End])
	for _, part := range []Gap{{0, 5 * pageBytes}, {9, pageBytes + 9}, {2*pageBytes + 9, 4 * pageBytes}} {
		r, got := NewReader(faultyDisk{bytes.NewReader(data), fault, unix.EIO}), bytes.Repeat([]byte{2}, int(part.End-part.Start))
		if n, err := r.ReadAt(got, part.Start); n != len(got) || err != nil || !bytes.Equal(got, want[part.Start:part.End]) || len(r.Gaps()) != 1 {
			t.Errorf("%v gives %d bytes, %v and the gaps %v", part, n, err, r.Gaps())
		}
	}
	r := NewReader(faultyDisk{bytes.NewReader(data), fault, unix.ENXIO})
	if _, err := r.ReadAt(want, 0); !errors.Is(err, unix.ENXIO) || r.Gaps() != nil {
		t.Errorf("another error gives %v and the gaps %v", err, r.Gaps())
	}
}

func TestScan(t *testing.T) {
	data, fault := make([]byte, 3*scanBytes+pageBytes), Gap{scanBytes, scanBytes + 2*pageBytes}
	data[len(data)-1] = 1
	var visited List
	visit := func(start, end int64) { visited = append(visited, Gap{start, end}) }
	disk := faultyDisk{bytes.NewReader(data), fault, unix.EIO}
	found, err := Scan(t.Context(), disk, disk.Size(), visit)
	if err != nil || !slices.Equal(found, List{fault}) || !slices.Equal(visited, List{{3 * scanBytes, disk.Size()}, fault}) {
		t.Errorf("got %v, %v after the visits %v", found, err, visited)
	}
	if _, err := Scan(t.Context(), disk, disk.Size()+1, visit); !errors.Is(err, io.EOF) {
		t.Errorf("a short disk gives %v", err)
	}
	disk.fault.End = 1 << 40
	if _, err := Scan(t.Context(), disk, 1<<40, visit); !errors.Is(err, unix.EIO) {
		t.Errorf("a dead disk gives %v", err)
	}
}
