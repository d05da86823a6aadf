package kstat

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// format prints counters as the kernel does, with one row of OpenZFS 2.2.
func format(c Counters) string {
	text := fmt.Sprintf("45 1 0x01 8 2160 %d %d\n%-31s %-4s %s\n%-31s %-4d %s\n", c.Created, c.Read, "name", "type", "data", "dataset_name", 7, c.Dataset)
	values := []uint64{c.Writes, c.WrittenBytes, c.Reads, c.ReadBytes, 5, 6, 7}
	for i, name := range strings.Fields("writes nwritten reads nread nunlinks nunlinked zil_itx_metaslab_normal_count") {
		text += fmt.Sprintf("%-31s %-4d %d\n", name, 4, values[i])
	}
	return text
}

var sample = Counters{IO: IO{Reads: 1, Writes: 2, ReadBytes: 3, WrittenBytes: 4}, Dataset: "tank/my  data", Created: 10, Read: 20}

func TestParseReturnsWhatTheKernelPrinted(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.SliceOfN(rapid.Uint64(), 6, 6).Draw(t, "numbers")
		want := Counters{IO{n[0], n[1], n[2], n[3]}, rapid.StringMatching(`[a-z]+(/[\w.: -]+)*`).Draw(t, "name"), n[4], n[5]}
		if got, err := parse(format(want)); got != want || err != nil {
			t.Fatalf("got %+v, %v", got, err)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add(format(sample))
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := parse(text); err == nil {
			if again, err := parse(format(c)); again != c || err != nil {
				t.Errorf("%+v became %+v, %v", c, again, err)
			}
		}
	})
}

func TestParseRefusesMissingValues(t *testing.T) {
	for _, part := range []string{" 10 20", "dataset_name", "writes", "nwritten", "reads", "nread"} {
		if c, err := parse(strings.Replace(format(sample), part, "x", 1)); err == nil {
			t.Errorf("without %q: %+v", part, c)
		}
	}
}

func TestReadPool(t *testing.T) {
	root := t.TempDir()
	if _, err := ReadPool(root, "tank"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("before the import: %v", err)
	}
	at := func(name string) string { return filepath.Join(root, "tank", name) }
	if err := errors.Join(os.Mkdir(at(""), 0o755), os.WriteFile(at("objset-0x1a"), []byte(format(sample)), 0o644),
		os.WriteFile(at("state"), []byte("ONLINE\n"), 0o644), os.Symlink("unmounted", at("objset-0x2"))); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadPool(root, "tank"); err != nil || !maps.Equal(got, Pool{26: sample}) {
		t.Errorf("got %+v, %v", got, err)
	}
	if err := os.WriteFile(at("objset-0x3"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadPool(root, "tank"); err == nil || !strings.Contains(err.Error(), "objset-0x3") {
		t.Errorf("with an empty file: %v", err)
	}
}
