package provider

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf16"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"
)

const (
	storedID   = "1-8feab8e2390030df"
	storedLine = storedID + " 000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
)

func must(t rapid.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func keyFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keys")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestKeysSurviveEditorsAndRotation(t *testing.T) {
	path, ctx := keyFile(t, ""), t.Context()
	rapid.Check(t, func(t *rapid.T) {
		pick := func(forms ...string) string { return rapid.SampledFrom(forms).Draw(t, "form") }
		var want []key
		var lines []string
		for n := rapid.Uint64Range(1, 12).Draw(t, "keys"); n > 0; n-- {
			k := key{n, rapid.Make[[keyBytes]byte]().Draw(t, "secret")}
			line := strings.Join(strings.Fields(k.line()), pick(" ", "\t", "\u00a0"))
			want = append(want, k)
			lines = append(lines, pick("", "  ")+pick(line, strings.ToUpper(line))+pick("", " ", " # März"), pick("", "# note"))
		}
		text := strings.Join(rapid.Permutation(lines).Draw(t, "order"), pick("\n", "\r\n", "\r"))
		wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text)))
		must(t, err)
		must(t, os.WriteFile(path, []byte(pick(text, "\ufeff"+text, string(wide))), 0o600))
		id, err := Rotate(ctx, path)
		must(t, err)
		if got, err := load(path); err != nil || got[0].id() != id || !slices.Equal(got[1:], want) {
			t.Fatalf("got %v, %v", got, err)
		}
	})
}

func TestDamagedFileIsNeitherChangedNorQuoted(t *testing.T) {
	for i := range len(storedLine) {
		for _, text := range []string{storedLine[:max(i, 1)], storedLine[:i] + string(storedLine[i]^1) + storedLine[i+1:]} {
			path := keyFile(t, "\r\n"+text)
			_, err := Rotate(t.Context(), path)
			if err == nil || !strings.Contains(err.Error(), "line 2") || strings.Contains(err.Error(), "0a0b0c") {
				t.Errorf("%q: %v", text, err)
			}
			if now, err := os.ReadFile(path); err != nil || string(now) != "\r\n"+text {
				t.Errorf("%q became %q, %v", text, now, err)
			}
		}
	}
}

func FuzzParseKeys(f *testing.F) {
	f.Add(header + storedLine)
	f.Add(storedLine + " # old\r\n" + key{number: 2}.line())
	f.Fuzz(func(t *testing.T, text string) {
		keys, err := parseKeys(text)
		if err != nil {
			return
		}
		var written strings.Builder
		for _, k := range keys {
			written.WriteString(k.line())
		}
		if again, err := parseKeys(written.String()); err != nil || !slices.Equal(again, keys) {
			t.Errorf("%v became %v, %v", keys, again, err)
		}
	})
}

func TestOwnerAndMode(t *testing.T) {
	for _, c := range []struct {
		mode        fs.FileMode
		owner, user int
		inGroup, ok bool
	}{
		{0o600, 7, 7, true, true}, {0o400, 0, 0, false, true}, {0o440, 0, 7, true, true},
		{0o600, 7, 0, true, false}, {0o440, 0, 0, false, false}, {0o440, 7, 7, true, false},
		{0o644, 0, 0, true, false}, {0o620, 0, 0, true, false}, {fs.ModeDir | 0o700, 0, 0, true, false},
	} {
		if err := checkAccess(c.mode, c.owner, c.user, c.inGroup); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestParallelRotationsLoseNoKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "keys")
	ids := make([]string, 24)
	var rotations sync.WaitGroup
	for i := range ids {
		rotations.Go(func() {
			var err error
			if ids[i], err = Rotate(t.Context(), path); err != nil {
				t.Error(err)
			}
		})
	}
	rotations.Wait()
	keys, err := load(path)
	if err != nil || len(keys) != len(ids) || slices.ContainsFunc(keys, func(k key) bool { return !slices.Contains(ids, k.id()) }) {
		t.Errorf("%d rotations left %d keys, %v", len(ids), len(keys), err)
	}
	if files, err := os.ReadDir(filepath.Dir(path)); err != nil || len(files) != 1 {
		t.Errorf("the directory contains %v, %v", files, err)
	}
}

func TestRotateFollowsLinksAndRefusesOtherFiles(t *testing.T) {
	path := keyFile(t, storedLine)
	must(t, os.Symlink(path, path+".link"))
	must(t, os.Symlink("missing", path+".dangling"))
	must(t, unix.Mkfifo(path+".fifo", 0o600))
	for _, name := range []string{path + ".link", path + ".dangling", path + ".fifo", filepath.Dir(path)} {
		if _, err := Rotate(t.Context(), name); (err == nil) != (name == path+".link") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if keys, err := load(path); len(keys) != 2 {
		t.Errorf("the link's target has %d keys, %v", len(keys), err)
	}
}

// A rotation that locked the replaced file would not exclude one that locks the new file.
func TestTheLockOfAReplacedFileIsRefused(t *testing.T) {
	path := keyFile(t, "")
	old, err := os.Open(path)
	must(t, err)
	defer old.Close()
	_, err = Rotate(t.Context(), path)
	must(t, err)
	if err := lockCurrent(old); !errors.Is(err, errLocked) {
		t.Errorf("got %v, want %v", err, errLocked)
	}
}
