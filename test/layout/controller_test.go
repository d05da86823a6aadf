package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"
)

const controller = "pkg/controller"

// isControllerPart excludes the import, which builds on the controller and keeps its own journal.
func isControllerPart(file string) bool {
	return within(file, controller) && !within(file, controller+"/importing")
}

// controllerFiles parses the files of the controller and its parts, without the tests.
func controllerFiles(t *testing.T) map[string]*ast.File {
	t.Helper()
	files, positions := map[string]*ast.File{}, token.NewFileSet()
	for file := range readImports(t) {
		if !within(file, controller) {
			continue
		}
		parsed, err := parser.ParseFile(positions, path.Join(root, file), nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		files[file] = parsed
	}
	if len(files) == 0 {
		t.Fatalf("%s has no files", controller)
	}
	return files
}

func TestEachPartHasADoc(t *testing.T) {
	files := controllerFiles(t)
	packages := map[string]bool{}
	for file := range files {
		packages[path.Dir(file)] = true
	}
	for pkg := range packages {
		doc := files[pkg+"/doc.go"]
		if doc == nil || doc.Doc == nil {
			t.Errorf("%s has no doc.go: name its types, its state and its locks", pkg)
		}
	}
}

func TestNoPartExportsALock(t *testing.T) {
	files := controllerFiles(t)
	for file, parsed := range files {
		for n := range ast.Preorder(parsed) {
			s, ok := n.(*ast.StructType)
			if !ok {
				continue
			}
			for _, field := range s.Fields.List {
				kind := strings.TrimPrefix(types.ExprString(field.Type), "*")
				exported := len(field.Names) == 0 || slices.ContainsFunc(field.Names, (*ast.Ident).IsExported)
				if exported && (strings.HasPrefix(kind, "sync.") || strings.HasPrefix(kind, "atomic.")) {
					t.Errorf("%s exports a field of type %s: give its type a method instead", file, kind)
				}
			}
		}
	}
}

// All structured properties hold JSON.
func TestOnlyRecordEncodesProperties(t *testing.T) {
	for file, imports := range readImports(t) {
		if isControllerPart(file) && !within(file, controller+"/record") && slices.Contains(imports, "encoding/json") {
			t.Errorf("%s imports encoding/json: define the stored format in %s/record", file, controller)
		}
	}
}

func TestReportingNeedsNoService(t *testing.T) {
	plain := []string{module + controller + "/report", module + controller + "/record", module + controller + "/class"}
	for file, imports := range readImports(t) {
		for _, imported := range imports {
			if within(file, "pkg/kube", "pkg/monitoring") && within(imported, module+controller) && !slices.Contains(plain, imported) {
				t.Errorf("%s imports %s: use the plain data of report, record or class", file, imported)
			}
		}
	}
}
