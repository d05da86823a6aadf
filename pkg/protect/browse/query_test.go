package browse

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func pathsOf(text string) [][]byte { return bytes.Split([]byte(text), []byte(" ")) }

// answerOf returns the names in an answer, and "END" for the end marker of an archive.
func answerOf(t *testing.T, dir string, q Query) (string, error) {
	root, err := os.Open(dir)
	rig.Must(t, err)
	defer root.Close()
	var names []string
	var data []byte
	err = q.Answer(t.Context(), directory{root}, func(_ context.Context, p Piece) error {
		if len(p.Data)+len(p.Entries)*entryBytes > pieceBytes {
			t.Error("a piece is too large")
		}
		for _, e := range p.Entries {
			names = append(names, e.Path)
		}
		data = append(data, p.Data...)
		return nil
	})
	archive := tar.NewReader(bytes.NewReader(data))
	for h, end := archive.Next(); end == nil; h, end = archive.Next() {
		content, _ := io.ReadAll(archive)
		if names = append(names, h.Name+"="+h.Linkname+string(content)); h.Mode > 0o777 {
			t.Errorf("%s has the mode %o", h.Name, h.Mode)
		}
	}
	if bytes.HasSuffix(data, make([]byte, 1024)) {
		names = append(names, "END")
	}
	return strings.Join(names, " "), err
}

func TestAnswers(t *testing.T) {
	dir := t.TempDir() + "/volume"
	rig.Must(t, errors.Join(os.MkdirAll(dir+"/d", 0o755), os.WriteFile(dir+"/../secret", nil, 0o600), os.WriteFile(dir+"/d/\xff.pdf", []byte("x"), 0o755|os.ModeSetuid),
		os.Symlink("..", dir+"/out"), os.Symlink("d", dir+"/in"), unix.Mkfifo(dir+"/fifo", 0o600)))
	get := Query{AsArchive: true}
	for _, c := range []struct {
		query       Query
		paths, want string
		err         error
	}{
		{Query{}, "/", "d fifo in out", nil},
		{Query{Recursive: true}, ".", "d d/\xff.pdf fifo in out", nil},
		{Query{Pattern: "*.pdf"}, "/", "d/\xff.pdf", nil},
		{Query{}, "out/", "out", nil},
		{Query{}, "out/secret", "", fault.NotFound},
		{Query{}, "fifo/a", "", fault.NotFound},
		{Query{}, "../secret", "", fault.Invalid},
		{Query{}, "", "", fault.Invalid},
		{Query{}, strings.Repeat("d ", maxPaths) + "d", "", fault.Invalid},
		{Query{Pattern: "["}, "/", "", fault.Invalid},
		{Query{Pattern: "d/*"}, "/", "", fault.Invalid},
		{get, "d / d", "d= d/\xff.pdf=x in=d out=.. END", nil},
		{get, "/d/\xff.pdf none", "d/\xff.pdf=x", fault.NotFound},
		{get, "in/\xff.pdf", "", fault.NotFound},
		{get, "out", "", fault.Invalid},
		{get, "fifo", "", fault.Invalid},
	} {
		c.query.Paths = pathsOf(c.paths)
		if got, err := answerOf(t, dir, c.query); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%q gives %q, %v", c.paths, got, err)
		}
	}
}

func TestDeepAndWideTree(t *testing.T) {
	const count = 1100
	dir := t.TempDir()
	wide := dir + strings.Repeat("/d", 10)
	rig.Must(t, os.MkdirAll(wide+strings.Repeat("/d", maxDepth), 0o755))
	for i := range count {
		rig.Must(t, os.WriteFile(fmt.Sprint(wide, "/f", i), nil, 0o600))
	}
	got, err := answerOf(t, dir, Query{Paths: pathsOf("/"), Pattern: "f*"})
	if rig.WantKind(t, err, fault.Exhausted); strings.Count(got, "f") != count {
		t.Errorf("found %d files", strings.Count(got, "f"))
	}
}

func TestAnyTimeCanBeSent(t *testing.T) {
	_, err := json.Marshal(entryOf(&tar.Header{ModTime: time.Unix(1<<40, 0)}))
	rig.Must(t, err)
}

func wantLocalPaths(t rapid.TB, text string) {
	if q := (Query{Paths: pathsOf(text)}); q.Check() == nil {
		for _, p := range q.cleanPaths() {
			if !filepath.IsLocal(p) || p != filepath.Clean(p) {
				t.Errorf("%q gives %q", text, p)
			}
		}
	}
}

func TestPathsStayInTheVolume(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { wantLocalPaths(t, rapid.StringMatching(`(a|/|\.|\.\./| ){1,8}`).Draw(t, "paths")) })
}

func FuzzPaths(f *testing.F) {
	f.Add("//a/./b a/")
	f.Fuzz(func(t *testing.T, text string) { wantLocalPaths(t, text) })
}
