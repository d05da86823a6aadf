//go:build restic

package restic

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestListAndReadFiles(t *testing.T) {
	f, ctx, source := newFixture(t), t.Context(), t.TempDir()
	const odd = "-[a]*\\:\n"
	ok(t, errors.Join(os.Mkdir(source+"/\xff", 0o755), os.WriteFile(source+"/\xff/\xfe", []byte("x"), 0o600), os.WriteFile(source+"/"+odd, []byte("y"), 0o600),
		os.Mkdir(source+"/empty", 0o755), os.Symlink("\xff", source+"/link"), unix.Mkfifo(source+"/fifo", 0o600), unix.Mkfifo(source+"/\xff/fifo", 0o600)))
	id := must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID
	var names []string
	visit := func(h *tar.Header, content io.Reader) (err error) {
		var text []byte
		if content != nil {
			text, err = io.ReadAll(content)
		}
		names = append(names, h.Name+"="+h.Linkname+string(text))
		return err
	}
	for top, want := range map[string]string{
		".": ".= " + odd + "=y empty= link=\xff \xff= \xff/\xfe=x", "\xff": "\xff= \xff/\xfe=x", "\xff/\xfe": "\xff/\xfe=x", odd: odd + "=y",
		"empty": "empty=", "link": "link=", "link/\xfe": "", "missing": "", "*": "",
	} {
		ok(t, f.ReadFiles(ctx, id, top, visit))
		equal(t, strings.Join(names, " "), want)
		names = nil
	}
	ok(t, f.ListFiles(ctx, id, ".", true, func(h *tar.Header) error { return visit(h, nil) }))
	equal(t, strings.Join(names, " "), ".= "+odd+"= empty= fifo= link= \ufffd= \ufffd/fifo= \ufffd/\ufffd=")
	is(t, f.ListFiles(ctx, id, ".", true, func(*tar.Header) error { return unix.EPIPE }), unix.EPIPE)
	is(t, f.ReadFiles(ctx, id, odd, func(*tar.Header, io.Reader) error { return unix.EPIPE }), unix.EPIPE)

	for _, pack := range f.files("data/*/*") { // the cache still has the directories
		ok(t, os.Remove(pack))
	}
	fails(t, f.ReadFiles(ctx, id, ".", visit), "restic dump failed")
	fails(t, f.readFile(ctx, id, odd, 1, func(io.Reader) error { return nil }), "restic dump failed")
}

// saveWithSeparateList saves five files, and returns the pack that has only the lists of the directory a/b and of
// an earlier backup.
func (f *fixture) saveWithSeparateList() (id, pack string) {
	t, source := f.t, f.t.TempDir()
	ok(t, errors.Join(os.MkdirAll(source+"/a/b", 0o755), os.WriteFile(source+"/a/b/1", random(10000), 0o600)))
	must(f.SaveFiles(t.Context(), bind(source), Parent{}, nil, nil))
	pack = f.packsBySize()[0]
	for _, name := range []string{"a/0", "a/c", "a/d", "e"} {
		ok(t, os.WriteFile(source+"/"+name, nil, 0o600))
	}
	return must(f.SaveFiles(t.Context(), bind(source), Parent{}, nil, nil)).ID, pack
}

func TestNoReaderAcceptsALostDirectory(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	id, pack := f.saveWithSeparateList()
	ok(t, errors.Join(os.Remove(pack), os.RemoveAll(f.config.CacheDir)))
	const advice = "tarn backup verify"
	fails(t, f.ReadFiles(ctx, id, ".", func(*tar.Header, io.Reader) error { return nil }), advice)
	fails(t, f.ListFiles(ctx, id, ".", true, func(*tar.Header) error { return nil }), advice)
	fails(t, f.Extract(ctx, id, []string{"a"}, t.TempDir()), advice)
	fails(t, f.RestoreFiles(ctx, id, bind(t.TempDir()), nil), advice)
}

func TestDirectoryIsLostBetweenListAndDump(t *testing.T) {
	f := newFixture(t)
	id, pack := f.saveWithSeparateList()
	fails(t, f.ReadFiles(t.Context(), id, ".", func(h *tar.Header, _ io.Reader) error {
		if h.Name != "." {
			return nil
		}
		return errors.Join(os.Remove(pack), os.RemoveAll(f.config.CacheDir))
	}), "tarn backup verify") // only the comparison notices this before restic 0.20
}

func TestHostOfAnotherScriptHidesNoBackup(t *testing.T) {
	f := newFixture(t)
	id := f.put(random(10))
	f.env["RESTIC_HOST"] = "laptop"
	list := must(f.Snapshots(t.Context(), ""))
	equal(t, len(list), 1)
	equal(t, list[0].ID, id)
}
