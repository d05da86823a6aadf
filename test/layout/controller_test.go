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

const (
	controller = "pkg/controller"

	maxLines    = 2000 // of a package, without its tests
	maxMethods  = 50
	maxDocLines = 25
)

// controllerFiles parses the files of the controller and its parts, without the tests.
func controllerFiles(t *testing.T) (map[string]*ast.File, *token.FileSet) {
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
	return files, positions
}

func TestPartsStaySmall(t *testing.T) {
	files, positions := controllerFiles(t)
	lines, methods := map[string]int{}, map[string]int{}
	for file, parsed := range files {
		lines[path.Dir(file)] += positions.File(parsed.Pos()).LineCount()
		for _, decl := range parsed.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
				methods[path.Dir(file)+"."+strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")]++
			}
		}
	}
	for pkg, n := range lines {
		if n > maxLines {
			t.Errorf("%s has %d lines, and the limit is %d: split it", pkg, n, maxLines)
		}
	}
	for name, n := range methods {
		if n > maxMethods {
			t.Errorf("%s has %d methods, and the limit is %d: split it", name, n, maxMethods)
		}
	}
}

func TestEachPartHasAShortDoc(t *testing.T) {
	files, positions := controllerFiles(t)
	packages := map[string]bool{}
	for file := range files {
		packages[path.Dir(file)] = true
	}
	for pkg := range packages {
		doc := files[pkg+"/doc.go"]
		if doc == nil || doc.Doc == nil {
			t.Errorf("%s has no doc.go: name its types, its state and its locks", pkg)
		} else if n := positions.File(doc.Pos()).LineCount(); n > maxDocLines {
			t.Errorf("%s/doc.go has %d lines, and the limit is %d", pkg, n, maxDocLines)
		}
	}
}

func TestNoPartExportsALock(t *testing.T) {
	files, _ := controllerFiles(t)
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
		if within(file, controller) && !within(file, controller+"/record") && slices.Contains(imports, "encoding/json") {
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
