//go:build restic

package restic

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// filter passes the output of one of restic's commands through a pipeline, which also hides its exit status.
func (f *fixture) filter(verb, pipeline string) {
	script := f.t.TempDir() + "/restic"
	// A file that this process has written could still be open in a child of another test, which would fail the exec.
	install := exec.Command("install", "/dev/stdin", script)
	install.Stdin = strings.NewReader("#!/bin/sh\n[ $1 = " + verb + ` ] || exec restic "$@"` + "\n" + `restic "$@" | ` + pipeline + "\n")
	ok(f.t, install.Run())
	f.config.Program = Find(script)
}

func TestEachReaderDetectsAnOmission(t *testing.T) {
	d, ctx, source := newThinDisk(t, 1<<20, 0), t.Context(), t.TempDir()
	ok(t, errors.Join(os.WriteFile(source+"/a", random(10000), 0o600), os.WriteFile(source+"/b", random(10000), 0o600)))
	image := d.put(random(maxCopyBytes))
	receipt := must(d.Snapshots(ctx, ""))[0]
	files, segments := must(d.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID, d.stored(must(d.saveFrom("")).ID)
	ignore := func(*tar.Header, io.Reader) error { return nil }
	fails(t, d.ReadImage(ctx, image, 1000, io.Discard), "more than the 1000 bytes")

	d.filter("dump", "head -c 0")
	is(t, d.ReadImage(ctx, image, maxCopyBytes, io.Discard), ErrDamaged)
	is(t, errOf(d.ReadBytes(ctx, receipt, ImageName)), ErrDamaged)
	is(t, d.ReadFiles(ctx, files, "a", ignore), ErrDamaged)
	is(t, d.ReadFiles(ctx, files, ".", ignore), ErrDamaged)
	is(t, d.ReadSegments(ctx, segments, discard), ErrDamaged)

	d.filter("ls", "head -n 3")
	is(t, d.ListFiles(ctx, files, ".", true, func(*tar.Header) error { return nil }), ErrDamaged)
	is(t, errOf(d.ListSegments(ctx, segments)), ErrDamaged)

	d.filter("restore", `sed 's/"bytes_restored":[0-9]*/"bytes_restored":1/'`)
	is(t, d.RestoreFiles(ctx, files, bind(t.TempDir()), nil), ErrDamaged)
	is(t, d.Extract(ctx, files, []string{"a"}, t.TempDir()), ErrDamaged)
	d.filter("restore", "grep -v summary; true")
	fails(t, d.Extract(ctx, files, []string{"a"}, t.TempDir()), "has not reported the end")
}
