//go:build restic

package restic

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// restored returns a directory with the files of a snapshot.
func (f *fixture) restored(id string) string {
	dir := f.t.TempDir()
	ok(f.t, f.RestoreFiles(f.t.Context(), id, bind(dir), nil))
	return dir
}

func around(id string, instant time.Time) Parent {
	return Parent{ID: id, From: instant.Add(-time.Minute), To: instant.Add(time.Minute)}
}

func inode(path string) uint64 { return must(os.Stat(path)).Sys().(*syscall.Stat_t).Ino }

// A write to a mapped page that is dirty already changes no time, like a write within one tick of the clock.
func TestWriteWithTheSameTimesIsSaved(t *testing.T) {
	f, ctx, source := newFixture(t), t.Context(), t.TempDir()
	const name = "/dir/[a]\n\xff*$HOME\u00a0"
	ok(t, errors.Join(unix.Mount("tmpfs", source, "tmpfs", 0, ""), os.Mkdir(source+"/dir", 0o700), os.WriteFile(source+name, []byte("old old"), 0o600)))
	defer func() { ok(t, unix.Unmount(source, unix.MNT_DETACH)) }()
	ok(t, errors.Join(os.WriteFile(source+"/empty", nil, 0o600), os.WriteFile(source+"/same", []byte("same"), 0o600)))
	file := must(os.OpenFile(source+name, os.O_RDWR, 0))
	page := must(unix.Mmap(int(file.Fd()), 0, 7, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
	defer func() { ok(t, errors.Join(unix.Munmap(page), file.Close())) }()
	copy(page, "new")
	first, now := must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID, time.Now()
	must(f.SaveFiles(ctx, bind(source), around(first, now), nil, nil))
	f.ran("backup backup restore")

	copy(page, "new new")
	for _, c := range []struct {
		frozen         time.Time
		written        []uint64
		commands, want string
	}{
		{now, nil, "backup restore backup restore", "new new"},
		{now.Add(time.Hour), []uint64{inode(source + name)}, "backup restore backup restore", "new new"},
		{now.Add(time.Hour), []uint64{inode(source + "/empty")}, "backup restore", "new old"},
		{now.Add(time.Hour), []uint64{inode(source + "/same")}, "backup restore restore", "new old"},
		{now.Add(-time.Hour), nil, "backup restore", "new old"},
	} {
		parent := around(first, c.frozen)
		parent.Written = c.written
		id := must(f.SaveFiles(ctx, bind(source), parent, nil, nil)).ID
		equal(t, string(must(os.ReadFile(f.restored(id)+name))), c.want)
		f.ran(c.commands)
	}

	for i := range maxRecentBytes / 200 {
		ok(t, os.WriteFile(fmt.Sprintf("%s/%0200d", source, i), nil, 0o600))
	}
	id := must(f.SaveFiles(ctx, bind(source), around(first, now), nil, nil)).ID
	f.ran("backup")
	equal(t, string(must(os.ReadFile(f.restored(id)+name))), "new new")
}

func TestParentWithLostDataIsNotUsed(t *testing.T) {
	t.Parallel()
	for i, lost := range []string{"trees", "data"} {
		t.Run(lost, func(t *testing.T) {
			f, ctx, source := newFixture(t), t.Context(), t.TempDir()
			ok(t, os.WriteFile(source+"/a", random(10000), 0o600))
			parent := must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID
			ok(t, os.Remove(f.packsBySize()[i]))
			must(f.Repair(ctx, Damage{}))
			equal(t, describe(t, f.restored(must(f.SaveFiles(ctx, bind(source), Parent{ID: parent}, nil, nil)).ID)), describe(t, source))
		})
	}
}

// deepFile creates a file whose path from the root has the given length.
func deepFile(t *testing.T, dir string, length int) string {
	path := strings.Repeat(strings.Repeat("d", 199)+"/", (length-10)/200)
	path += fmt.Sprintf("%0*d", length-len(path), length)
	root := must(os.OpenRoot(dir))
	defer root.Close()
	ok(t, errors.Join(root.MkdirAll(filepath.Dir(path), 0o750), root.WriteFile(path, []byte("deep"), 0o640)))
	return path
}

func lacks(t *testing.T, err error, endings ...string) {
	t.Helper()
	incomplete, isIncomplete := errors.AsType[*IncompleteError](err)
	if !isIncomplete || len(incomplete.Files) != len(endings) {
		t.Fatalf("got %v, want that %q are missing", err, endings)
	}
	for i, file := range incomplete.Files {
		if !strings.HasSuffix(file, endings[i]) || len(file) > 300 {
			t.Errorf("got %q, want a short text that ends with %q", file, endings[i])
		}
	}
}

func TestLongPaths(t *testing.T) {
	f, ctx, source := newFixture(t), t.Context(), t.TempDir()
	ok(t, errors.Join(os.WriteFile(source+"/z", []byte("short"), 0o600), os.Chown(source, 70, 71)))
	path := deepFile(t, source, 4085)
	root := must(os.OpenRoot(source))
	defer root.Close()
	ok(t, root.Link(path, "link"))
	wantRest := func(dir string) {
		t.Helper()
		restored := must(os.OpenRoot(dir))
		defer restored.Close()
		for _, name := range []string{".", "z", "link", path, filepath.Dir(path)} {
			got, want := must(restored.Stat(name)), must(root.Stat(name))
			equal(t, fmt.Sprint(got.Mode(), got.ModTime()), fmt.Sprint(want.Mode(), want.ModTime()))
		}
		equal(t, string(must(restored.ReadFile(path))), "deep")
		equal(t, os.SameFile(must(restored.Stat(path)), must(restored.Stat("link"))), true)
	}
	id := must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID
	wantRest(f.restored(id))

	deepFile(t, source, 4090)
	id, target := must(f.SaveFiles(ctx, bind(source), around(id, time.Now()), nil, nil)).ID, t.TempDir()
	lacks(t, f.RestoreFiles(ctx, id, bind(target), nil), "4090 (file name too long)")
	wantRest(target)
	target = t.TempDir()
	if bytes, err := f.ExtractBytes(ctx, id, []string{"."}, target); bytes == 0 || err != nil {
		t.Errorf("the files beside the long paths have %d bytes: %v", bytes, err)
	}
	if _, isIncomplete := errors.AsType[*IncompleteError](f.Extract(ctx, id, []string{"."}, target)); !isIncomplete {
		t.Error("Extract has not reported the long paths")
	}
	equal(t, string(must(os.ReadFile(target+"/z"))), "short")

	ok(t, root.Remove(deepFile(t, source, 4090)))
	deepFile(t, source, 5000)
	for _, parent := range []Parent{{}, {ID: id}} {
		saved, err := f.SaveFiles(ctx, bind(source), parent, nil, nil)
		lacks(t, err, "ddd (file name too long)")
		fails(t, err, "omitted /ddd")
		wantRest(f.restored(saved.ID))
	}
}

func TestLongPathDoesNotHideAFullFilesystem(t *testing.T) {
	f, source := newFixture(t), t.TempDir()
	deepFile(t, source, 4090)
	ok(t, os.WriteFile(source+"/z", random(1<<20), 0o600))
	err := f.RestoreFiles(t.Context(), must(f.SaveFiles(t.Context(), bind(source), Parent{}, nil, nil)).ID, func(dir string) error {
		return unix.Mount("tmpfs", dir, "tmpfs", 0, "size=64k")
	}, nil)
	fails(t, err, "no space left")
	if _, isIncomplete := errors.AsType[*IncompleteError](err); isIncomplete {
		t.Error("the failed restore counts as incomplete")
	}
}

func TestAttributeThatCannotBeRestoredIsNamed(t *testing.T) {
	f, source, target := newFixture(t), t.TempDir(), t.TempDir()
	ok(t, errors.Join(os.WriteFile(source+"/a", []byte("a"), 0o640), unix.Setxattr(source+"/a", "user."+strings.Repeat("\xe1", 90), []byte("v"), 0)))
	id := must(f.SaveFiles(t.Context(), bind(source), Parent{}, nil, nil)).ID
	lacks(t, f.RestoreFiles(t.Context(), id, bind(target), nil), "/a (numerical result out of range)")
	equal(t, describe(t, target), describe(t, source))
}

func TestListingHasSmallFiles(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	small, large := bytes.Repeat([]byte("a*\n"), 100_000), random(maxCopyBytes)
	must(f.SaveBytes(ctx, "name", small, nil))
	must(f.SaveBytes(ctx, ImageName, large, nil))
	list := must(f.Snapshots(ctx, ""))
	f.ran("backup backup snapshots")
	equal(t, [][]byte{must(f.ReadBytes(ctx, list[0], "name")), must(f.ReadBytes(ctx, list[1], ImageName))}, [][]byte{small, large})
	f.ran("dump")
}

func TestOnlyChangedFilesCountAsRead(t *testing.T) {
	f, source := newFixture(t), t.TempDir()
	ok(t, os.WriteFile(source+"/a", random(50_000), 0o600))
	first := must(f.SaveFiles(t.Context(), bind(source), Parent{}, nil, nil))
	frozen := must(os.Stat(f.files("snapshots/*")[0])).ModTime()
	ok(t, os.WriteFile(source+"/b", random(20_000), 0o600))
	second := must(f.SaveFiles(t.Context(), bind(source), Parent{ID: first.ID, From: frozen, To: frozen}, nil, nil))
	equal(t, []int64{first.ReadBytes, second.ReadBytes, second.UploadedBytes / 10_000}, []int64{50_000, 20_000, 2})
}

func TestAFileWithoutDataIsComparedOnlyOnce(t *testing.T) {
	f, source, target := newFixture(t), t.TempDir(), t.TempDir()
	const size = 8 << 20
	file := source + "/sparse"
	ok(t, errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, size)))
	var s unix.Stat_t
	ok(t, unix.Stat(file, &s))
	last := must(f.SaveFiles(t.Context(), bind(source), Parent{}, nil, nil))
	readBytes := func(written ...uint64) int64 {
		later := time.Now().Add(time.Hour) // no ctime counts as recent
		last = must(f.SaveFiles(t.Context(), bind(source), Parent{ID: last.ID, From: later, To: later, Written: written, Hollow: last.Hollow}, nil, nil))
		return last.ReadBytes
	}
	equal(t, []int64{readBytes(s.Ino), readBytes(s.Ino), readBytes(), readBytes(s.Ino)}, []int64{size, 0, 0, 0})

	ok(t, os.WriteFile(file, bytes.Repeat([]byte("a"), size), 0o600))
	equal(t, readBytes(s.Ino), size)
	ok(t, errors.Join(os.Truncate(file, 0), os.Truncate(file, size)))
	equal(t, readBytes(s.Ino), size)
	ok(t, f.RestoreFiles(t.Context(), last.ID, bind(target), nil))
	equal(t, describe(t, target), describe(t, source))
}
