//go:build restic

package restic

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func flip(path string) error {
	data := must(os.ReadFile(path))
	data[40] ^= 1
	return os.WriteFile(path, data, 0o600)
}

func cut(path string) error { return os.Truncate(path, 50) }

// packsBySize returns the pack with the trees of a single backup, and then the one with its data.
func (f *fixture) packsBySize() []string {
	return slices.SortedFunc(slices.Values(f.files("data/*/*")), func(a, b string) int { return int(must(os.Stat(a)).Size() - must(os.Stat(b)).Size()) })
}

func TestRepairLetsABackupHeal(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(string) error{"corrupt": flip, "cut": cut, "missing": os.Remove} {
		for i, content := range []string{"trees", "data"} {
			t.Run(name+" "+content, func(t *testing.T) {
				f, ctx, source, target := newFixture(t), t.Context(), t.TempDir(), t.TempDir()
				ok(t, os.WriteFile(source+"/a", random(10000), 0o600))
				id := must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID
				pack := f.packsBySize()[i]
				f.put(random(10))
				ok(t, damage(pack))
				if content == "data" {
					f.serve("restic")
					fails(t, f.RestoreFiles(ctx, id, bind(t.TempDir()), nil), "tarn backup verify")
				}
				found, err := f.Check(ctx, "")
				ok(t, err)
				equal(t, found.Packs, []string{filepath.Base(pack)})
				for range 2 {
					ids, err := f.Repair(ctx, found)
					ok(t, err)
					equal(t, ids, []string{id})
				}
				equal(t, must(f.Check(ctx, "")).Text != "", true)
				must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil))
				equal(t, must(f.Check(ctx, "")), Damage{})
				ok(t, f.RestoreFiles(ctx, id, bind(target), nil))
				equal(t, describe(t, target), describe(t, source))
			})
		}
	}
}

func TestDumpOfDamagedImageFails(t *testing.T) {
	f := newFixture(t)
	id := f.put(random(10000))
	pack := f.packsBySize()[1]
	for _, damage := range []func(string) error{flip, cut, os.Remove} {
		ok(t, damage(pack))
		fails(t, f.ReadImage(t.Context(), id, 10000, io.Discard), "tarn backup verify")
	}
}

func TestDamageHidesNoFailedDownload(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.put(random(10000))
	damaged := f.packsBySize()[1]
	f.put(random(20000))
	sound := f.packsBySize()[3]
	ok(t, flip(damaged))
	equal(t, must(f.Check(ctx, "")).HasSkippedData, false)
	f.verify()
	equal(t, must(f.Check(ctx, "1/12")).HasSkippedData, false)
	f.serve("restic").answer("GET .*/data/"+filepath.Base(sound), http.StatusForbidden)
	equal(t, must(f.Check(ctx, "")).HasSkippedData, true)
}

func TestCorruptIndex(t *testing.T) {
	f, ctx, data := newFixture(t), t.Context(), random(1000)
	id := f.put(data)
	ok(t, flip(f.files("index/*")[0]))
	found := must(f.Check(ctx, ""))
	fails(t, errors.New(found.Text), "index")
	equal(t, found.HasSkippedData, true)
	s := f.serve("restic")
	s.answer("GET .*/data/.", http.StatusForbidden)
	fails(t, errOf(f.Repair(ctx, found)), "403")
	s.heal()
	equal(t, len(must(f.Repair(ctx, found))), 0)
	equal(t, must(f.Check(ctx, "")), Damage{})
	f.holds(id, data)
}

func TestCorruptSnapshotHidesNoOther(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	bad, good := f.put(random(10)), f.put(random(10))
	ok(t, errors.Join(os.Truncate(f.dir+"/snapshots/"+bad, 0), os.RemoveAll(f.config.CacheDir)))
	equal(t, must(f.Snapshots(ctx, ""))[0].ID, good)
	equal(t, must(f.Snapshots(ctx, "other")), []Snapshot{{ID: bad, IsCorrupt: true}})
	fails(t, errors.New(must(f.Check(ctx, "")).Text), "delete snapshots/"+bad[:8])
	fails(t, f.Prune(ctx), "tarn backup verify")
}

func TestCorruptSnapshotsBlockNoOtherWork(t *testing.T) {
	f, ctx, data := newFixture(t), t.Context(), random(10)
	bad, old := []string{f.put(random(10)), f.put(random(10))}, f.put(random(10))
	for _, id := range bad {
		ok(t, os.Truncate(f.dir+"/snapshots/"+id, 0))
	}
	ok(t, os.RemoveAll(f.config.CacheDir))
	kept := f.put(data)
	fails(t, errOf(f.Repair(ctx, Damage{})), "delete snapshots/")
	fails(t, f.Forget(ctx, []string{bad[0], strings.Repeat("0", 64), old}), "cannot remove snapshot "+bad[0][:8])
	left := must(f.Snapshots(ctx, ""))
	equal(t, soundIDs(left), []string{kept})
	equal(t, len(left), 3)
	f.holds(kept, data)
}

func TestRemainsOfAPowerLoss(t *testing.T) {
	f, data := newFixture(t), random(1000)
	id := f.put(data)
	cached := must(filepath.Glob(f.config.CacheDir + "/*/*/??/*"))
	equal(t, len(cached), 3)
	for _, file := range cached {
		ok(t, cut(file))
	}
	ok(t, os.WriteFile(f.dir+"/locks/"+id, nil, 0o600))
	f.holds(id, data)
	ok(t, f.Prune(t.Context()))
}

func TestUnusualFiles(t *testing.T) {
	f, ctx, target := newFixture(t), t.Context(), t.TempDir()
	save := func(change func(file string) error) (Saved, error) {
		return f.SaveFiles(ctx, func(dir string) error {
			return errors.Join(unix.Mount("tmpfs", dir, "tmpfs", 0, ""), os.WriteFile(dir+"/a", []byte("a"), 0o600), change(dir+"/a"))
		}, Parent{}, nil, nil)
	}
	id := must(save(func(file string) error {
		return errors.Join(unix.UtimesNano(file, []unix.Timespec{{Sec: 1 << 40}, {Sec: 1 << 40}}), unix.Mknod(file+".sock", unix.S_IFSOCK, 0))
	})).ID
	ok(t, f.RestoreFiles(ctx, id, bind(target), nil))
	equal(t, string(must(os.ReadFile(target+"/a"))), "a")
	fails(t, f.ReadImage(ctx, strings.Repeat("0", 64), 1, io.Discard), "choose another backup")

	lacks(t, errOf(save(func(file string) (err error) {
		for i := 0; i < 300 && err == nil; i++ {
			err = unix.Setxattr(file, fmt.Sprintf("trusted.%0240d", i), []byte("a"), 0)
		}
		return err
	})), "/a (argument list too long)")

	unreadable := must(os.OpenFile(target+"/a", os.O_WRONLY, 0))
	defer unreadable.Close()
	fails(t, errOf(f.SaveImage(ctx, unreadable, 1, nil, nil)), "bad file descriptor")
}
