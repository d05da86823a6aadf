package nfsconf

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// files maps paths below /etc to their contents.
type files map[string]string

// write creates the files and returns their root directory.
func (f files) write(t testing.TB) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range f {
		file := filepath.Join(root, "etc", name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func (f files) get(t testing.TB) Value {
	t.Helper()
	c, err := Read(f.write(t))
	if err != nil {
		t.Fatal(err)
	}
	return c.Get("mountd", "dir")
}

func only(text string) files { return files{"nfs.conf": text} }

// cases holds the value of `dir` in the section [mountd]. A guest test confirms each one with
// nfsconf(8).
var cases = map[string]struct {
	files files
	want  string
}{
	"no file":                  {files{}, ""},
	"case and blanks":          {only(" [ MountD ] rest\n\tDIR = /a b \t\n"), "/a b"},
	"last value":               {only("[mountd]\ndir=/a\n[nfsd]\ndir=/b\n[mountd]\ndir=/c\n"), "/c"},
	"comments":                 {only("[mountd]\ndir=/a ;b\n# dir=/c\n;dir=/d\n"), "/a"},
	"double quotes":            {only("[mountd]\ndir=\"/a#b \" c\n"), "/a#b "},
	"single quotes":            {only("[mountd]\ndir='/a\"b'\n"), `/a"b`},
	"unmatched quote":          {only("[mountd]\ndir=/a\ndir=\"/b\n"), "/a"},
	"Windows line ends":        {only("[mountd]\r\ndir=/a\r\n"), "/a"},
	"byte order mark":          {only("\ufeff[mountd]\ndir=/a\n"), ""},
	"no final newline":         {only("[mountd]\ndir=/a\ndir=/b"), "/a"},
	"continued line":           {only("[mountd]\ndir=\\\n/a\n# b \\\ndir=/c\n"), "/a"},
	"no section":               {only("dir=/a\n[mountd]\n[mountd\ndir=/b\n"), ""},
	"subsection":               {only("[mountd \"x\"]\ndir=/a\n"), ""},
	"variable":                 {only("[mountd]\ndir=$A\n[environment]\na=$B\nb=/b\n"), "/b"},
	"unknown variable":         {only("[mountd]\ndir=$TARN_UNSET\n"), ""},
	"include inherits":         {files{"nfs.conf": "[mountd]\nInclude=sub/a\n", "sub/a": "include=-b\n", "sub/b": "dir=/b\n"}, "/b"},
	"include restores":         {files{"nfs.conf": "[mountd]\ninclude=a\ninclude=missing\ndir=/c\n", "a": "dir=/a\n[nfsd]\n"}, "/c"},
	"include needs a section":  {files{"nfs.conf": "include=a\n", "a": "[mountd]\ndir=/a\n"}, ""},
	"directory overrides":      {files{"nfs.conf": "[mountd]\ndir=/a\n", "nfs.conf.d/b.conf": "[mountd]\ndir=/b\n", "nfs.conf.d/c.conf": "dir=/c\n"}, "/b"},
	"directory in order":       {files{"nfs.conf": "", "nfs.conf.d/9.conf": "[mountd]\ndir=/9\n", "nfs.conf.d/10.conf": "[mountd]\ndir=/10\n"}, "/10"},
	"other files in directory": {files{"nfs.conf.d/.a.conf": "[mountd]\ndir=/a\n", "nfs.conf.d/b.conf.bak": "[mountd]\ndir=/b\n", "nfs.conf.d/c.conf/d": ""}, ""},
}

func TestSyntax(t *testing.T) {
	for name, c := range cases {
		if got := c.files.get(t); got.Text != c.want {
			t.Errorf("%s: %+v, want %q", name, got, c.want)
		}
	}
}

func TestValueNamesItsFile(t *testing.T) {
	const vendor, set = "../usr/etc/nfs.conf", "[mountd]\ndir=/a\n"
	for want, f := range map[string]files{
		"/etc/nfs.conf.d/b.conf": cases["directory overrides"].files,
		"/etc/other":             {"nfs.conf": "[nfsd]\ninclude=/etc/other\n", "other": set},
		"/usr/etc/nfs.conf":      {vendor: set},
		"":                       {vendor: set, "nfs.conf": ""},
	} {
		if got := f.get(t); got.File != want {
			t.Errorf("%+v, want the file %q", got, want)
		}
	}
}

func TestLoopsEnd(t *testing.T) {
	if _, err := Read(only("[a]\ninclude=nfs.conf\n").write(t)); err == nil || !strings.Contains(err.Error(), "includes itself") {
		t.Errorf("a loop of includes: %v", err)
	}
	if got := only("[mountd]\ndir=$a\n[environment]\na=$a\n").get(t); got != (Value{}) {
		t.Errorf("a loop of variables: %+v", got)
	}
}

func TestBool(t *testing.T) {
	for text, want := range map[string][2]bool{"Y": {true, true}, "on": {true, true}, "0": {}, "No": {}, "": {false, true}, "2": {false, true}} {
		if got := [2]bool{Value{Text: text}.Bool(false), Value{Text: text}.Bool(true)}; got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}

func TestOrderOfFiles(t *testing.T) {
	want := []string{"000", "00", "01", "010", "09", "0", "1", "9", "10", "10-a2", "10-a11", "a", "ab"}
	for seed := range 20 {
		got := rapid.Permutation(want).Example(seed)
		if slices.SortFunc(got, compareVersions); !slices.Equal(got, want) {
			t.Errorf("seed %d: %q", seed, got)
		}
	}
}

// Whatever precedes it, the last assignment of the last file sets the value.
func TestLastAssignmentWins(t *testing.T) {
	for seed := range 100 {
		f := noise.Example(seed)
		want := rapid.StringMatching(`/[a-z #;=\]]{0,9}`).Example(seed)
		form := rapid.SampledFrom([]string{"[mountd]\ndir=\"%s\"\n", "[MOUNTD]\r\n Dir\t= '%s' # note\r\n"}).Example(seed)
		f["nfs.conf.d/z.conf"] = fmt.Sprintf(form, want)
		if got := f.get(t); got != (Value{want, "/etc/nfs.conf.d/z.conf"}) {
			t.Errorf("seed %d: %+v, want %q in %q", seed, got, want, f)
		}
	}
}

// noise generates configurations of valid and damaged lines.
var noise = rapid.Custom(func(t *rapid.T) files {
	line := rapid.OneOf(
		rapid.StringMatching(`[ \t]?\[ ?(mountd|MountD|nfsd) ?\]?[ x]?`),
		rapid.StringMatching(`[ #;]?(dir|DIR) ?= ?["']?/[a-c #;\t]{0,4}["']?[\r\\]?`),
		rapid.StringMatching(`dir=/[d-f]{3}`),
	)
	text := func() string {
		return "[mountd]\n" + strings.Join(rapid.SliceOfN(line, 1, 6).Draw(t, "lines"), "\n") + rapid.StringMatching(`\n?`).Draw(t, "end")
	}
	f := files{"nfs.conf": text() + "\ninclude=more\n", "more": text()}
	for _, name := range rapid.SliceOfN(rapid.StringMatching(`[019a]{1,3}`), 0, 3).Draw(t, "names") {
		f["nfs.conf.d/"+name+".conf"] = text()
	}
	return f
})

func FuzzParse(f *testing.F) {
	for _, c := range cases {
		f.Add(c.files["nfs.conf"])
	}
	root := f.TempDir()
	f.Fuzz(func(t *testing.T, text string) {
		r := reader{root: root, values: map[key]Value{}}
		if err := r.parse(File, text, section{}); err != nil {
			t.Fatal(err)
		}
		for k := range r.values {
			if v := (Config{r.values}).Get(k.section, k.tag); k.tag == "" || strings.ContainsAny(v.Text, "\n\x00") || strings.HasPrefix(v.Text, "$") {
				t.Errorf("%+v is %+v", k, v)
			}
		}
		if a, b, _ := strings.Cut(text, "\n"); compareVersions(a, b) != -compareVersions(b, a) {
			t.Errorf("%q and %q have no order", a, b)
		}
	})
}
