//go:build restic

package restic

import (
	"context"
	"crypto/sha256"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// thinDisk is a sparse file with the layout of its next backup.
type thinDisk struct {
	*fixture
	file   *os.File
	layout segment.Layout
}

func newThinDisk(t *testing.T, size int64, offsets ...int64) *thinDisk {
	d := &thinDisk{newFixture(t), must(os.Create(t.TempDir() + "/disk")), segment.Layout{DiskBytes: size}}
	t.Cleanup(func() { d.file.Close() })
	ok(t, d.file.Truncate(size))
	d.write(offsets...)
	return d
}

func (d *thinDisk) write(offsets ...int64) {
	const length = 20_000
	u := segment.NewUpdate(d.layout, d.layout.DiskBytes, d.layout.Version+1)
	for _, offset := range offsets {
		must(d.file.WriteAt(random(length), offset))
		u.Write(offset, offset+length)
	}
	d.layout = must(u.Layout(d.t.Context(), d.file))
}

func (d *thinDisk) saveFrom(parent string) (Saved, error) {
	return d.SaveSegments(d.t.Context(), d.file, d.layout, parent, nil, nil)
}

func (d *thinDisk) stored(id string) segment.Stored {
	return segment.Stored{ID: id, DiskBytes: d.layout.DiskBytes, Summary: d.layout.Summary()}
}

func (d *thinDisk) wantIn(id string) {
	d.t.Helper()
	var mu sync.Mutex
	got, want := map[int64][32]byte{}, map[int64][32]byte{}
	ok(d.t, d.ReadSegments(d.t.Context(), d.stored(id), func(offset int64, content io.Reader) error {
		data, err := io.ReadAll(content)
		mu.Lock()
		defer mu.Unlock()
		got[offset] = sha256.Sum256(data)
		return err
	}))
	for _, s := range d.layout.Segments {
		want[s.Offset] = sha256.Sum256(must(io.ReadAll(io.NewSectionReader(d.file, s.Offset, segment.Bytes))))
	}
	equal(d.t, got, want)
}

func discard(int64, io.Reader) error { return nil }

func TestSegmentsComeBack(t *testing.T) {
	const size, mib = 1<<40 + 64<<10, 1 << 20
	d := newThinDisk(t, size)
	ok(t, d.CheckFUSE(t.Context()))
	empty := must(d.saveFrom("")).ID
	d.wantIn(empty)
	d.ran("backup dump")

	d.write(4*mib-1, 32*mib-1, 96*mib, 3<<30, 6<<30, 1<<40-1) // the third shard has only the end of the disk
	first := must(d.saveFrom(empty))
	d.write(5 * mib)
	second := must(d.saveFrom(first.ID))
	d.wantIn(second.ID)
	d.ran("backup backup dump dump dump")
	equal(t, []int64{first.ReadBytes, second.ReadBytes, second.UploadedBytes / 20_000}, []int64{32*mib + 64<<10, 4 * mib, 1})
	equal(t, must(d.ListSegments(t.Context(), d.stored(second.ID))).Segments, d.layout.Segments)

	ok(t, d.Forget(t.Context(), []string{empty, first.ID}))
	ok(t, d.Prune(t.Context()))
	d.wantIn(second.ID)
	fails(t, errOf(d.ListSegments(t.Context(), d.stored(first.ID))), "choose another backup")
	is(t, d.ReadSegments(t.Context(), d.stored(second.ID), func(int64, io.Reader) error { return io.ErrShortWrite }), io.ErrShortWrite)
}

func TestFullReadFindsAnUnreportedChange(t *testing.T) {
	d := newThinDisk(t, 1<<30, 0, segment.Bytes)
	parent := must(d.saveFrom("")).ID
	must(d.file.WriteAt([]byte{1}, 2*segment.Bytes-1))
	d.write()
	full := must(d.saveFrom("")).ID
	d.wantIn(full)
	equal(t, must(d.ModifiedSegments(t.Context(), parent, full)), map[int64]bool{segment.Bytes: true})
}

func TestSaveOfSegmentsChecksWhatWasRead(t *testing.T) {
	d := newThinDisk(t, 1<<20, 0)
	fails(t, errOf(d.saveFrom(must(d.saveFrom("")).ID)), "was not read") // the version has repeated
	readable := d.file
	defer readable.Close()
	d.file = must(os.OpenFile(readable.Name(), os.O_WRONLY, 0))
	fails(t, errOf(d.saveFrom("")), "cannot read the disk at byte 0")
	d.layout.DiskBytes /= 2
	fails(t, errOf(d.saveFrom("")), "the disk has 1048576 bytes")
}

// The snapshots that restic leaves here are like that of a killed server.
func TestMissingOrShortSegmentNeverCounts(t *testing.T) {
	d, dir := newThinDisk(t, 1<<20, 0), t.TempDir()
	ok(t, os.MkdirAll(filepath.Dir(dir+segment.Path(0)), 0o700))
	for _, file := range []string{sizePath, segment.Path(0)} {
		ok(t, os.WriteFile(dir+file, d.layout.SizeText(), 0o600))
		fails(t, errOf(d.saveTree(t.Context(), bind(dir+"/disk"), d.layout, "", []string{file}, nil)), "instead of 2 with 1048584")
		partial := d.stored(must(d.Snapshots(t.Context(), file))[0].ID)
		fails(t, errOf(d.ListSegments(t.Context(), partial)), "segment")
		fails(t, d.ReadSegments(t.Context(), partial, discard), "segment")
	}
}

func (f *fixture) lose(pack string) {
	ok(f.t, os.Remove(pack))
	ok(f.t, f.repair(f.t.Context(), "index"))
}

func TestLostFolderIsNoHole(t *testing.T) {
	d := newThinDisk(t, 4<<30, 0, 3<<30)
	first, trees := must(d.saveFrom("")).ID, d.packsBySize()[0]
	d.write(0, 32<<20, 64<<20)
	second := must(d.saveFrom(first)).ID
	d.lose(trees)
	fails(t, d.ReadSegments(t.Context(), d.stored(second), discard), "tarn backup verify")
	fails(t, errOf(d.ListSegments(t.Context(), d.stored(second))), "tarn backup verify")
	d.write(3 << 30)
	fails(t, errOf(d.ModifiedSegments(t.Context(), second, must(d.saveFrom("")).ID)), "tarn backup verify")
}

func TestParentWithLostSegmentsIsUnfit(t *testing.T) {
	d := newThinDisk(t, 1<<20, 0)
	parent := must(d.saveFrom("")).ID
	d.lose(d.packsBySize()[1])
	fails(t, d.ReadSegments(t.Context(), d.stored(parent), discard), "tarn backup verify")
	d.write()
	is(t, errOf(d.saveFrom(parent)), ErrUnfitParent)
	d.wantIn(must(d.saveFrom("")).ID)
}

func TestNoChildInheritsTheFUSEDevice(t *testing.T) {
	d := newThinDisk(t, 1<<20, 0)
	kill := d.serve("restic").stuck(t, "POST .*/data/", func(ctx context.Context) error {
		return errOf(d.SaveSegments(ctx, d.file, d.layout, "", nil, nil))
	})
	defer kill()
	if files := strings.Fields(string(must(exec.Command("ls", "-l", "/proc/self/fd/").Output()))); slices.Contains(files, "/dev/fuse") {
		t.Errorf("a child has %q", files)
	}
}
