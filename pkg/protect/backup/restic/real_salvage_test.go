//go:build restic

package restic

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// verify repairs the repository as a verification does.
func (f *fixture) verify() Pieces {
	d := must(f.Check(f.t.Context(), ""))
	pieces := must(f.PiecesIn(f.t.Context(), d))
	must(f.Repair(f.t.Context(), d))
	return pieces
}

// wantAround checks that got equals the disk, except for zeros in the gaps. It returns their total length.
func wantAround(t *testing.T, got, disk []byte, lost gaps.List) (total int64) {
	t.Helper()
	want := slices.Clone(disk)
	for _, g := range lost.Merged() {
		clear(want[g.Start:g.End])
		total += g.End - g.Start
	}
	if !bytes.Equal(got, want) {
		t.Fatalf("the disk differs outside %v", lost)
	}
	return total
}

// The lost pack has two pieces with sound ones between them.
func TestSalvageOfAnImage(t *testing.T) {
	f, ctx, disk := newFixture(t), t.Context(), random(28<<20)
	f.put(disk)
	old := f.files("data/*/*")
	disk[4<<20]++
	disk[22<<20]++
	id := f.put(disk)
	salvage := func(recorded Pieces) (int64, error) {
		var got bytes.Buffer
		lost, err := f.SalvageImage(ctx, id, int64(len(disk)), recorded, &got)
		if err != nil {
			return 0, err
		}
		return wantAround(t, got.Bytes(), disk, lost), nil
	}
	equal(t, must(salvage(nil)), 0)
	for _, pack := range slices.DeleteFunc(f.packsBySize(), func(pack string) bool { return slices.Contains(old, pack) })[1:] {
		ok(t, os.Remove(pack))
	}
	is(t, errOf(salvage(nil)), ErrDamaged)
	recorded := f.verify()
	var want int64
	for _, length := range recorded {
		want += length
	}
	equal(t, must(salvage(recorded)), want)
	equal(t, len(must(f.Snapshots(ctx, ""))), 3)
	f.serve("restic", "--append-only")
	if total := must(salvage(nil)); total <= 18<<20 {
		t.Errorf("without the lengths, only %d bytes count as lost", total)
	}
	equal(t, slices.ContainsFunc(must(f.Snapshots(ctx, "")), func(s Snapshot) bool { return s.ID == id }), true)
}

func TestSalvageOfSegments(t *testing.T) {
	const mib = 1 << 20
	d := newThinDisk(t, 4<<30, 3<<30)
	first, trees := must(d.saveFrom("")).ID, d.packsBySize()[0]
	d.write(8 * mib)
	old := d.files("data/*/*")
	second := must(d.saveFrom(first)).ID
	data := slices.DeleteFunc(d.packsBySize(), func(pack string) bool { return slices.Contains(old, pack) })[1]
	d.write(0, 12*mib, 32*mib)
	id := must(d.saveFrom(second)).ID
	var written []int64
	salvage := func() (gaps.List, error) {
		written = nil
		return d.SalvageSegments(t.Context(), d.stored(id), func(offset int64, content io.Reader) error {
			got, err := io.ReadAll(content)
			if err == nil && !bytes.Equal(got, must(io.ReadAll(io.NewSectionReader(d.file, offset, segment.Bytes)))) {
				t.Errorf("the segment at %d differs", offset)
			}
			written = append(written, offset)
			return err
		})
	}
	ok(t, flip(data))
	is(t, errOf(salvage()), ErrDamaged)
	d.verify()
	equal(t, must(salvage()), gaps.List{{Start: 8 * mib, End: 12 * mib}})
	equal(t, written, []int64{0, 12 * mib, 3 << 30, 32 * mib})

	d.lose(trees) // it has the folder at 3 GiB, and the empty third shard
	lost := must(salvage())
	equal(t, written, []int64{0, 12 * mib, 32 * mib})
	equal(t, slices.Contains(lost, gaps.Gap{Start: 3 << 30, End: 3<<30 + 32*mib}), true)
	equal(t, slices.ContainsFunc(lost, func(g gaps.Gap) bool { return g.Start == 32*mib }), false)
}

func TestSalvageOfFiles(t *testing.T) {
	f, ctx, source, target := newFixture(t), t.Context(), t.TempDir(), t.TempDir()
	content := random(10000)
	ok(t, errors.Join(os.Mkdir(source+"/x", 0o755), os.Mkdir(source+"/y", 0o755)))
	damaged := []string{" a b ", "$HOME", "a\nb", "a*", "\xff", "x/link"}
	for _, name := range damaged {
		ok(t, os.WriteFile(source+"/"+name, content, 0o600))
	}
	ok(t, os.Link(source+"/x/link", source+"/y/link")) // the two directories have the same list
	must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil))
	pack := f.packsBySize()[1]
	for _, name := range []string{"_a_b_", "a_b", "a b", "ab", "HOME", "\xfe"} {
		ok(t, os.WriteFile(source+"/"+name, []byte(name), 0o600))
	}
	id := must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID
	ok(t, flip(pack))
	is(t, errOf(f.SalvageFiles(ctx, id, nil, bind(t.TempDir()), nil)), ErrDamaged)
	f.verify()
	is(t, f.RestoreFiles(ctx, id, bind(t.TempDir()), nil), ErrDamaged)

	lost := must(f.SalvageFiles(ctx, id, nil, bind(target), nil))
	equal(t, lost[len(lost)-1], "/y/link (lost in the repository)")
	equal(t, len(lost), len(damaged)+1)
	equal(t, describe(t, target), slices.DeleteFunc(describe(t, source), func(line string) bool { return len(line) > len(content) }))
}

// The lost packs have a directory, a small file, and two pieces of a large one with sound ones between them.
func TestSalvageKeepsTheRestOfAFile(t *testing.T) {
	const dir, name, size = "/a:b", "/a:b/\xff \"db\"*", 60 << 20
	f, ctx, source, target := newFixture(t), t.Context(), t.TempDir(), t.TempDir()
	content := random(28 << 20)
	save := func() string {
		ok(t, errors.Join(os.WriteFile(source+name, content, 0o640), os.Truncate(source+name, size)))
		return must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID
	}
	ok(t, errors.Join(os.Mkdir(source+dir, 0o750), os.WriteFile(source+name, nil, 0o640), os.Link(source+name, source+"/link"),
		os.Chown(source+name, 70, 71), unix.Setxattr(source+name, "user.a", []byte("b"), 0), os.MkdirAll(source+"/old/x", 0o700)))
	save()
	old := f.packsBySize()
	content[4<<20]++
	content[22<<20]++
	ok(t, os.WriteFile(source+"/small", random(1000), 0o600))
	id := save()
	for _, pack := range slices.DeleteFunc(f.packsBySize(), func(pack string) bool { return slices.Contains(old, pack) })[1:] {
		ok(t, os.Remove(pack))
	}
	ok(t, os.Remove(old[0]))

	lost := must(f.SalvageFiles(ctx, id, f.verify(), bind(target), nil))
	equal(t, lost[len(lost)-2:], []string{"/old (lost in the repository)", "/small (lost in the repository)"})
	var ranges gaps.List
	for _, text := range lost {
		var first, last int64
		if _, err := fmt.Sscanf(text, "/link, bytes %d to %d", &first, &last); err == nil {
			ranges = append(ranges, gaps.Gap{Start: first, End: last + 1})
		}
	}
	equal(t, []int{len(ranges), len(lost)}, []int{2, 6})
	wantAround(t, must(os.ReadFile(target+name)), must(os.ReadFile(source+name)), ranges)
	var got, want unix.Stat_t
	ok(t, errors.Join(unix.Stat(target+name, &got), unix.Stat(source+name, &want)))
	equal(t, []any{got.Mode, got.Uid, got.Gid, got.Nlink, got.Mtim}, []any{want.Mode, want.Uid, want.Gid, want.Nlink, want.Mtim})
	equal(t, got.Blocks*512 < size/2, true)
	equal(t, must(unix.Getxattr(target+name, "user.a", nil)), 1)
	equal(t, must(os.Stat(target+dir)).Mode().Perm(), 0o750)
}

func TestSalvageAroundALostDirectory(t *testing.T) {
	f, ctx, target := newFixture(t), t.Context(), t.TempDir()
	id, pack := f.saveWithSeparateList()
	s := f.serve("restic")
	s.answer("GET .*/data/"+pack[strings.LastIndex(pack, "/")+1:], http.StatusForbidden)
	ok(t, os.RemoveAll(f.config.CacheDir))
	fails(t, errOf(f.SalvageFiles(ctx, id, nil, bind(t.TempDir()), nil)), "credentials")

	f.config.Repository = f.dir
	f.lose(pack)
	equal(t, must(f.SalvageFiles(ctx, id, nil, bind(target), nil)), []string{"/a/b (lost in the repository)"})
	equal(t, len(describe(t, target)), 6)
}
