//go:build restic

package restic

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// fixture is a repository in a local directory, which a server can publish.
type fixture struct {
	*Repository
	t     *testing.T
	dir   string
	env   map[string]string
	mu    sync.Mutex
	verbs []string
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	f := &fixture{t: t, dir: t.TempDir() + "/bucket", env: map[string]string{
		"RESTIC_PASSWORD": "open sesame", "AWS_ACCESS_KEY_ID": "dummy-id", "AWS_SECRET_ACCESS_KEY": "dummy-key", "AWS_DEFAULT_REGION": "us-east-1",
	}}
	f.Repository = New(Config{
		Program: Find(""), Repository: f.dir, CacheDir: t.TempDir(), WorkDir: t.TempDir(),
		Secrets: func() (Secrets, error) { return Secrets{Env: f.env}, nil },
		Runner: run.New(logrus.New(), func(_ context.Context, c run.Child, _ error) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.verbs = append(f.verbs, c.Verb)
		}),
	})
	// This repository's key has scrypt's lowest cost, which saves half a second in each process.
	ok(t, os.CopyFS(f.dir, os.DirFS("testdata/empty")))
	for _, dir := range []string{"data", "index", "locks", "snapshots"} {
		ok(t, os.Mkdir(f.dir+"/"+dir, 0o700))
	}
	must(f.config.Program.Version(t.Context(), f.config.Runner))
	f.verbs = nil
	return f
}

// ran checks the processes since its last call.
func (f *fixture) ran(want string) {
	f.t.Helper()
	if got := strings.Join(f.verbs, " "); got != want {
		f.t.Fatalf("ran %q, want %q", got, want)
	}
	f.verbs = nil
}

func bind(source string) Mount {
	return func(dir string) error { return unix.Mount(source, dir, "", unix.MS_BIND, "") }
}

func random(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

// describe lists the contents and metadata of a tree.
func describe(t *testing.T, root string) (list []string) {
	ok(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		var s unix.Stat_t
		ok(t, errors.Join(err, unix.Lstat(path, &s)))
		text := fmt.Sprintf("%q %o %d:%d %d %v", path[len(root):], s.Mode, s.Uid, s.Gid, s.Nlink, s.Mtim)
		value := make([]byte, 100)
		for _, name := range []string{"user.a", "system.posix_acl_default"} {
			if n, err := unix.Lgetxattr(path, name, value); err == nil {
				text += fmt.Sprintf(" %s=%q", name, value[:n])
			}
		}
		if d.Type().IsRegular() {
			text += fmt.Sprintf(" %d %q", s.Size, bytes.Trim(must(os.ReadFile(path)), "\x00"))
		}
		list = append(list, text)
		return nil
	}))
	return list
}

func TestFilesComeBack(t *testing.T) {
	f, ctx, source, target := newFixture(t), t.Context(), t.TempDir(), t.TempDir()
	odd := []string{"a*", "a?", "[ab]", `a\b`, "**", "!a", "-a", "a,b", " a ", "$HOME", "a\nb", "\xff*", "[", strings.Repeat("x", 255)}
	ok(t, os.Mkdir(source+"/dir", 0o750))
	for _, name := range append([]string{"a", "ab", "dir/a*", "sparse"}, odd...) {
		ok(t, os.WriteFile(source+"/"+name, []byte(name), 0o640))
	}
	const acl = "\x02\x00\x00\x00\x01\x00\x07\x00\xff\xff\xff\xff\x04\x00\x05\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff"
	ok(t, errors.Join(os.Truncate(source+"/sparse", 8<<20), os.Link(source+"/a", source+"/dir/link"), os.Symlink("\xfe", source+"/symlink"),
		unix.Mkfifo(source+"/fifo", 0o600), os.Chown(source, 70, 71), unix.Chmod(source, 0o2770), os.Chown(source+"/a", 72, 73), unix.Chmod(source+"/a", 0o4555),
		unix.Setxattr(source, "user.a", []byte("root"), 0), unix.Setxattr(source+"/a", "user.a", []byte{0, 255}, 0),
		unix.Setxattr(source+"/dir", "system.posix_acl_default", []byte(acl), 0)))

	var saved, restored int64
	parent := must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID
	id := must(f.SaveFiles(ctx, bind(source), Parent{ID: parent}, []string{"a=b", "c"}, func(n int64) { saved = n })).ID
	ok(t, f.RestoreFiles(ctx, id, bind(target), func(n int64) { restored = n }))
	f.ran("backup backup restore")
	equal(t, describe(t, target), describe(t, source))
	var sparse unix.Stat_t
	ok(t, unix.Stat(target+"/sparse", &sparse))
	if saved < 8<<20 || restored < 8<<20 || sparse.Blocks*512 > 4<<20 {
		t.Errorf("saved %d bytes, and restored %d into %d blocks", saved, restored, sparse.Blocks)
	}
	list := must(f.Snapshots(ctx, "c"))
	equal(t, list, []Snapshot{{ID: id, Time: list[0].Time, Tags: []string{"a=b", "c"}, Summary: list[0].Summary}})

	dir := t.TempDir()
	ok(t, f.Extract(ctx, id, odd, dir))
	var names []string
	for _, entry := range must(os.ReadDir(dir)) {
		names = append(names, entry.Name())
	}
	equal(t, names, slices.Sorted(slices.Values(odd)))
	fails(t, f.Extract(ctx, id, []string{"/dir/", "s*"}, dir), `"s*" is not in the backup`)
	equal(t, string(must(os.ReadFile(dir+"/dir/link"))), "a")
	fails(t, f.Extract(ctx, id, []string{"dir"}, dir), "choose an empty directory")
	fails(t, f.Extract(ctx, id, []string{"../a"}, dir), "outside the volume")
	dir = t.TempDir()
	ok(t, f.Extract(ctx, id, []string{"."}, dir))
	equal(t, describe(t, dir)[1:], describe(t, source)[1:])
}

func TestEmptyVolume(t *testing.T) {
	f, source, target := newFixture(t), t.TempDir(), t.TempDir()
	ok(t, os.Chown(source, 70, 71))
	ok(t, f.RestoreFiles(t.Context(), must(f.SaveFiles(t.Context(), bind(source), Parent{}, nil, nil)).ID, bind(target), nil))
	equal(t, describe(t, target), describe(t, source))
}

func TestImage(t *testing.T) {
	f, ctx, data, path := newFixture(t), t.Context(), random(1<<20), t.TempDir()+"/disk"
	ok(t, os.WriteFile(path, data, 0o600))
	device := must(os.Open(path))
	defer device.Close()
	fails(t, errOf(f.SaveImage(ctx, device, 2<<20, nil, nil)), "read 1048576 bytes")
	id := must(f.SaveImage(ctx, device, 1<<20, nil, nil)).ID
	f.holds(id, data)
	f.ran("backup backup dump")
	is(t, f.ReadImage(ctx, id, 1<<20, writerFunc(func([]byte) (int, error) { return 0, unix.ENOSPC })), unix.ENOSPC)
	fails(t, f.RestoreFiles(ctx, id, bind(t.TempDir()), nil), "holds no filesystem")
	ok(t, f.Forget(ctx, []string{id}))
	ok(t, f.Forget(ctx, []string{id}))
	ok(t, f.Prune(ctx))
	equal(t, must(f.Check(ctx, "1/2")), Damage{})
	for _, subset := range []string{"half", "3/2", "1/999", "200%", "0G"} {
		fails(t, errOf(f.Check(ctx, subset)), "--subset is invalid")
	}
}

func TestImageFromAReader(t *testing.T) {
	f, ctx, data := newFixture(t), t.Context(), random(1<<20)
	f.holds(must(f.SaveImageFrom(ctx, bytes.NewReader(data), 1<<20, nil, nil)).ID, data)
	unreadable := must(os.Open("/proc/self/mem")) // the lowest addresses are not mapped
	defer unreadable.Close()
	is(t, errOf(f.SaveImage(ctx, unreadable, 1, nil, nil)), unix.EIO)
	fails(t, errOf(f.SaveImageFrom(ctx, unreadable, 1, nil, nil)), "at byte 0")
	f.env["RESTIC_PASSWORD"] = "wrong"
	is(t, errOf(f.SaveImageFrom(ctx, bytes.NewReader(data), 1<<20, nil, nil)), ErrWrongPassword)
}

func (f *fixture) holds(id string, want []byte) {
	f.t.Helper()
	var got bytes.Buffer
	ok(f.t, f.ReadImage(f.t.Context(), id, int64(len(want)), &got))
	if !bytes.Equal(got.Bytes(), want) {
		f.t.Fatalf("snapshot %s has other data", id)
	}
}
