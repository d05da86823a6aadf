package inputs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

const subject = "test/system/join"

func importing(dir string) string { return `package p; import "` + module + dir + `"; ` }

// sample has the text of each file, and whether the tests of subject depend on it.
var sample = map[string]struct {
	text    string
	isInput bool
}{
	"cmd/tarn/main.go":                   {importing("pkg/linux/zfs"), true},
	"pkg/linux/zfs/zfs.go":               {`package p; const advice = "see docs/nvme.md"`, true},
	"pkg/linux/zfs/programs/destroy.lua": {"", true},
	"pkg/linux/zfs/zfs_test.go":          {importing("test/fake"), false},
	"pkg/linux/zfs/testdata/list":        {"", false},
	"test/fake/fake.go":                  {"package p", false},
	"deploy/helm/tarn/values.yaml":       {"", true},
	"deploy/package/postinst":            {"", true},
	"hack/release/deb.go":                {`package p; const shipped = "README.md"`, true},
	"hack/vm/packages":                   {"", true},
	"hack/vm/lib.sh":                     {"# See docs/nvme.md.\ncat docs/kms.md", true},
	"go.sum":                             {"", true},
	"unknown/file":                       {"", true},
	subject + "/join_test.go":            {"//go:build vm\n" + importing("test/lab") + `var a, b = "rebind.md#reset", "cp -r test/backup/testdata/x /srv" // nvme.md`, true},
	subject + "/testdata/hosts":          {"", true},
	"test/lab/lab.go":                    {`package p; const page = "../../docs/machines.md"`, true},
	"test/lab/writer/main.go":            {"package p", true},
	"test/backup/backup_test.go":         {`package p; const page = "nvme.md"`, false},
	"test/backup/testdata/x/config":      {"", true},
	"test/system/paths/link_test.go":     {importing("test/lab"), false},
	"docs/rebind.md":                     {"", true},
	"docs/machines.md":                   {"", true},
	"docs/kms.md":                        {"", true},
	"docs/examples/claim.yaml":           {"", true},
	"docs/nvme.md":                       {"", false},
	"docs/development/rebind.md":         {"", false},
	"README.md":                          {"", false},
	".github/workflows/ci.yaml":          {"", false},
	".gitignore":                         {"/bin", true},
	"bin/tarn":                           {"", false},
}

type tree struct {
	*testing.T
	dir string
}

func newTree(t *testing.T) tree {
	r := tree{t, t.TempDir()}
	r.must(exec.Command("git", "init", r.dir).Run())
	for name, f := range sample {
		r.write(name, f.text)
	}
	return r
}

func (r tree) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r tree) path(name string) string { return filepath.Join(r.dir, name) }

func (r tree) write(name, text string) {
	r.must(os.MkdirAll(filepath.Dir(r.path(name)), 0o700))
	r.must(os.WriteFile(r.path(name), []byte(text), 0o600))
}

func (r tree) hash() string {
	c, err := Read(r.dir)
	r.must(err)
	hash, err := c.Hash(subject)
	r.must(err)
	return hash
}

func (r tree) wantNewHash(want bool, what string, change func()) {
	r.Helper()
	before := r.hash()
	change()
	if got := r.hash() != before; got != want {
		r.Errorf("%s changes the hash: %t, want %t", what, got, want)
	}
}

func TestOnlyInputsChangeTheHash(t *testing.T) {
	r := newTree(t)
	for name, f := range sample {
		r.wantNewHash(f.isInput, name, func() { r.write(name, f.text+"\n") })
	}
}

func TestNamesAndModesChangeTheHash(t *testing.T) {
	r := newTree(t)
	r.must(exec.Command("git", "-C", r.dir, "add", ".").Run())
	r.wantNewHash(true, "a new file", func() { r.write("pkg/linux/zfs/new.go", "package p") })
	r.wantNewHash(true, "a mode", func() { r.must(os.Chmod(r.path("deploy/package/postinst"), 0o700)) })
	r.wantNewHash(true, "a rename", func() { r.must(os.Rename(r.path("unknown/file"), r.path("unknown/other"))) })
	r.wantNewHash(true, "a deletion", func() { r.must(os.Remove(r.path("docs/rebind.md"))) })
}

func TestDoubtMakesAllPagesInputs(t *testing.T) {
	for _, expression := range []string{`topic + ".md"`, `glob("docs/*.md")`, `markdown.Read(root)`} {
		r := newTree(t)
		r.write(subject+"/more_test.go", "package p; var pages = "+expression)
		r.wantNewHash(true, "with "+expression+", any page", func() { r.write("docs/development/rebind.md", "new") })
	}
}

func TestUnknownPackageIsRefused(t *testing.T) {
	r := newTree(t)
	c, err := Read(r.dir)
	r.must(err)
	if _, err := c.Hash("test/system/typo"); err == nil {
		t.Error("a package that does not exist has a hash")
	}
}
