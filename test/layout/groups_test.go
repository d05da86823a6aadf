package layout

import (
	"go/parser"
	"go/token"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// groups lists the folders of pkg, from top to bottom. A folder may import only folders of later rows.
// The layers alone would let two folders import each other's packages.
var groups = [][]string{
	{"cli"},
	{"daemon"},
	{"diagnose"},
	{"fleet"},
	{"csi"},
	{"protect"},
	{"kube", "monitoring"},
	{"status", "ephemeral"},
	{"controller", "node"},
	{"datapath"},
	{"config", "directory"},
	{"auth", "linux"},
	{"volume"},
	{"base"},
}

// groupOf returns the folder of pkg that has the file or package, and that folder's row in groups.
func groupOf(name string) (group string, row int) {
	group = strings.Split(name, "/")[1]
	return group, slices.IndexFunc(groups, func(row []string) bool { return slices.Contains(row, group) })
}

func TestEachFolderIsAGroup(t *testing.T) {
	entries, err := os.ReadDir(path.Join(root, "pkg"))
	if err != nil {
		t.Fatal(err)
	}
	var folders []string
	for _, entry := range entries {
		folders = append(folders, entry.Name())
	}
	if want := slices.Sorted(slices.Values(slices.Concat(groups...))); !slices.Equal(folders, want) {
		t.Errorf("pkg has %v, but the groups are %v: put a new package into a group", folders, want)
	}
}

func TestEachGroupHasADoc(t *testing.T) {
	for _, group := range slices.Concat(groups...) {
		doc, err := parser.ParseFile(token.NewFileSet(), path.Join(root, "pkg", group, "doc.go"), nil, parser.ParseComments)
		if err != nil || doc.Doc == nil {
			t.Errorf("pkg/%s needs a doc.go that says what belongs in it (%v)", group, err)
		}
	}
}

func TestGroupsImportOnlyLowerGroups(t *testing.T) {
	for file, imports := range readImports(t) {
		for _, imported := range imports {
			pkg := strings.TrimPrefix(imported, module)
			if !within(file, "pkg") || !within(pkg, "pkg") {
				continue
			}
			from, fromRow := groupOf(file)
			to, toRow := groupOf(pkg)
			if from != to && toRow <= fromRow {
				t.Errorf("%s imports %s, but %s is not below %s: move the shared code to a lower group", file, pkg, to, from)
			}
		}
	}
}

// Each row of the picture is a line that names its groups as "name/".
func TestTheDesignShowsTheGroups(t *testing.T) {
	page, err := os.ReadFile(path.Join(root, "docs/development/design.md"))
	if err != nil {
		t.Fatal(err)
	}
	var shown [][]string
	for _, line := range regexp.MustCompile(`(?m)^│ (\w+/ +)+`).FindAllString(string(page), -1) {
		shown = append(shown, regexp.MustCompile(`\w+`).FindAllString(line, -1))
	}
	if !slices.EqualFunc(shown, groups, slices.Equal) {
		t.Errorf("the picture shows %v, want %v", shown, groups)
	}
}

func TestTheDesignNamesExistingPackages(t *testing.T) {
	page, err := os.ReadFile(path.Join(root, "docs/development/design.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| To find |")
	table, _, _ = strings.Cut(table, "\n\n")
	names := regexp.MustCompile("`([a-z0-9/]+)`").FindAllStringSubmatch(table, -1)
	if len(names) == 0 {
		t.Fatal("the page has no table of packages")
	}
	for _, name := range names {
		if layerOf("pkg/"+name[1]) < 0 {
			t.Errorf("the table names %s, which is not a package", name[1])
		}
	}
}

func TestNoTwoPackagesShareAName(t *testing.T) {
	folders := map[string]string{}
	for file := range readImports(t) {
		if !within(file, "pkg") {
			continue
		}
		folder := path.Dir(file)
		name := path.Base(folder)
		if other, taken := folders[name]; taken && other != folder {
			t.Fatalf("%s and %s have the same name", other, folder)
		}
		folders[name] = folder
	}
}
