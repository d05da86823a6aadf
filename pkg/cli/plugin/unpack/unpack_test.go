package unpack

import (
	"archive/tar"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var modified = time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC)

// archiveOf takes entries of the forms NAME=CONTENT, NAME>TARGET, NAME/ and, for a FIFO, NAME.
func archiveOf(entries ...string) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, e := range entries {
		name, content, isFile := strings.Cut(e, "=")
		name, target, isLink := strings.Cut(name, ">")
		h := tar.Header{Typeflag: tar.TypeFifo, Name: name, Linkname: target, Size: int64(len(content)), Mode: 0o6550, ModTime: modified}
		switch {
		case isFile:
			h.Typeflag = tar.TypeReg
		case isLink:
			h.Typeflag = tar.TypeSymlink
		case strings.HasSuffix(name, "/"):
			h.Typeflag = tar.TypeDir
		}
		w.WriteHeader(&h)
		w.Write([]byte(content))
	}
	w.Close()
	return out.Bytes()
}

// unpackInto returns all but the folders below dir, in the form of archiveOf. It checks that nothing has left dir.
func unpackInto(t rapid.TB, dir string, archive []byte) (string, error) {
	_, err := Tar(bytes.NewReader(archive), dir, func(text string) {
		if strings.ContainsAny(text, "\x1b\n") {
			t.Errorf("the warning %q is not printable", text)
		}
	})
	var found []string
	filepath.WalkDir(filepath.Dir(dir), func(path string, d fs.DirEntry, err error) error {
		if final, err := filepath.EvalSymlinks(path); err == nil && path != filepath.Dir(dir) && !strings.HasPrefix(final+"/", dir+"/") {
			t.Errorf("%q leads to %q", path, final)
		}
		if target, notLink := os.Readlink(path); notLink == nil {
			found = append(found, path+">"+target)
		} else if err == nil && !d.IsDir() {
			content, _ := os.ReadFile(path)
			found = append(found, path+"="+string(content))
		}
		return nil
	})
	return strings.ReplaceAll(strings.Join(found, " "), dir+"/", ""), err
}

func TestHostileEntries(t *testing.T) {
	for _, c := range []struct {
		before, entries, want string
		fails                 bool
	}{
		{"", "../a=1 /b=2 c/../d=3 .=4 e=5", "e=5", true},
		{"a=old", "a=new", "a=old", true},
		{"", "\x1b=1 \x1b=2 \x1b>a \x1b/a=3", "\x1b=1", true},
		{"", "d/ l>d l/a=1", "l>d", true},
		{"", "l>a l=1", "l>a", true},
		{"", "a>/ b>.. d/c>../.. d/up>.. e>d/up/.. fifo", "d/up>..", false},
		{"d/old=1", "d/a>old", "d/old=1", false},
		{"old=1", "a>old d/b>../old d/c>x", "d/c>x old=1", false},
		{"", "a\\b=1 nul=2", "a\\b=1 nul=2", false},
		{"", strings.Repeat("d/", maxDepth) + "a=1", "", true},
	} {
		dir := t.TempDir() + "/out"
		unpackInto(t, dir, archiveOf(strings.Fields(c.before)...))
		if got, err := unpackInto(t, dir, archiveOf(strings.Fields(c.entries)...)); got != c.want || (err != nil) != c.fails {
			t.Errorf("%q gives %q, %v", c.entries, got, err)
		}
	}
}

func TestMetadataAndHoles(t *testing.T) {
	defer func(was fs.FileMode) { umask = was }(umask)
	umask = 0o010
	dir, hole := t.TempDir(), strings.Repeat("\x00", 2*bufferBytes)
	content := hole + "x" + hole
	summary, err := Tar(bytes.NewReader(archiveOf("d/", "d/a="+content)), dir, func(text string) { t.Error(text) })
	if got, _ := os.ReadFile(dir + "/d/a"); err != nil || string(got) != content || summary != (Summary{1, int64(len(content))}) {
		t.Fatal(summary, err)
	}
	for name, want := range map[string]fs.FileMode{"/d": fs.ModeDir | 0o740, "/d/a": 0o540} {
		if info, err := os.Stat(dir + name); err != nil || info.Mode() != want || !info.ModTime().Equal(modified) {
			t.Error(name, info, err)
		}
	}
}

func TestTruncatedStream(t *testing.T) {
	entry := "a=" + strings.Repeat("x", 512)
	whole := archiveOf(entry)
	for size := 0; size < len(whole); size += 256 {
		if got, err := unpackInto(t, t.TempDir()+"/out", whole[:size]); !errors.Is(err, ErrTruncated) || got != "" && got != entry {
			t.Errorf("%d bytes give %q, %v", size, got, err)
		}
	}
}

func TestNamesOnWindows(t *testing.T) {
	for name, want := range map[string]bool{
		`..\a`: false, "c:a": false, "d/NUL": false, "con .txt": false, "COM¹": false, "a.": false, ".. /a": false, "a\n": false, "\xff": false,
		"console": true, ".a/b c": true, "ü": true,
	} {
		if _, err := splitName(name, "windows"); (err == nil) != want || staysWithin(name, 1, "windows") != want {
			t.Errorf("%q gives %v", name, err)
		}
	}
}

func TestNothingLeavesTheFolder(t *testing.T) {
	const path = `(a|b|\.|\.\.)(/(a|b|\.|\.\.)){0,2}`
	entries := rapid.SliceOfN(rapid.StringMatching(path+`(=x|/|>`+path+`)`), 5, 20)
	rapid.Check(t, func(r *rapid.T) { unpackInto(r, t.TempDir()+"/out", archiveOf(entries.Draw(r, "entries")...)) })
}

func FuzzTar(f *testing.F) {
	f.Add("d/ d/up>.. e>d/up/.. e/a=1")
	f.Fuzz(func(t *testing.T, entries string) {
		unpackInto(t, t.TempDir()+"/out", archiveOf(strings.Split(entries, " ")...))
	})
}
