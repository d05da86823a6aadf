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
	fails(t, f.readDump(ctx, id, odd, func(io.Reader) error { return nil }), "restic dump failed")
}
