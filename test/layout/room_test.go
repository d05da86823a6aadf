package layout

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

const room = controller + "/room"

// admitted lists the code outside of package room that takes space from a pool, with the admission that precedes it.
// Tarn's own snapshots are missing, because only a room.Permit takes them.
var admitted = map[string]string{
	"pkg/controller/provision/clone.go Clone":      "Guard.Admit, within Guard.WithRoom",
	"pkg/controller/provision/clone.go Snapshot":   "Guard.Admit, within Guard.WithRoom",
	"pkg/controller/provision/create.go Create":    "Guard.Admit, within Guard.WithRoom",
	"pkg/controller/provision/encrypted.go Create": "Guard.Admit, within Guard.WithRoom",
	"pkg/controller/provision/existing.go Create":  "Guard.Admit, within Guard.WithRoom",
	"pkg/controller/snapshot/create.go Snapshot":   "Guard.Admit, within Guard.WithRoom",

	"pkg/controller/provision/copy.go Copy":         "Guard.Begin",
	"pkg/controller/provision/copy.go Snapshot":     "Guard.Begin",
	"pkg/controller/provision/fill.go Create":       "Guard.Begin",
	"pkg/protect/replica/receive/stream.go Receive": "Guard.BeginBelow",

	"pkg/controller/provision/clone.go SizeSettings":     "Guard.Admit, within Guard.WithRoom",
	"pkg/controller/provision/expand.go SizeSettings":    "Guard.Admit, within Guard.WithRoom",
	"pkg/controller/provision/fill.go SizeSettings":      "Guard.Begin",
	"pkg/controller/adopt/replica.go ReserveAgain":       "Guard.CheckReservation",
	"pkg/controller/trash/guard.go ReserveAgain":         "Guard.Measure, afterwards",
	"pkg/protect/replica/receive/reserve.go reservation": "Guard.BeginBelow",
	"pkg/controller/class/size.go reservation":           "that of each caller of SizeSettings",
	"pkg/controller/pool/resize.go SizeSettings":         "that of each caller of ReserveAgain",

	"pkg/controller/adopt/clone_move.go reservation":           "none: it omits the property",
	"pkg/controller/adopt/replica.go SizeSettings":             "none: it only compares",
	"pkg/controller/pool/regrow.go reservation":                "none: the volume had the reservation before its rollback",
	"pkg/controller/record/size.go reservation":                "none: the volume had the reservation before its failed expansion",
	"pkg/controller/trash/guard.go SizeSettings":               "none: it only compares",
	"pkg/protect/replica/receive/partial.go reservation":       "none: it postpones the property",
	"pkg/controller/importing/mover/properties.go reservation": "none: it omits the property",

	"pkg/protect/backup/capture/read.go CloneReadOnly": "none: the clone has neither data nor a reservation",
	"pkg/controller/adopt/clone_move.go Clone":         "none: the clone has neither data nor a reservation",
	"pkg/controller/pool/dataset.go Create":            "none: the dataset is empty",
	"pkg/protect/replica/pool.go Create":               "none: the dataset is empty",
	"pkg/protect/replica/receive/tidy.go Create":       "none: the dataset is empty",
}

// program checks the types of the repository's packages. It reads no other package, so that it needs no compiler, and
// therefore ignores the errors of the check.
type program struct {
	fset     *token.FileSet
	files    map[string]*ast.File
	packages map[string]*types.Package
	info     types.Info
}

func readProgram(t *testing.T) *program {
	p := &program{token.NewFileSet(), map[string]*ast.File{}, map[string]*types.Package{}, types.Info{Uses: map[*ast.Ident]types.Object{}}}
	for file := range readImports(t) {
		p.parse(t, file, nil)
	}
	return p
}

// parse reads the file unless source is a string.
func (p *program) parse(t *testing.T, file string, source any) {
	parsed, err := parser.ParseFile(p.fset, path.Join(root, file), source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	p.files[file] = parsed
}

func (p *program) Import(name string) (*types.Package, error) {
	dir, isOwn := strings.CutPrefix(name, module)
	if !isOwn {
		return nil, errors.ErrUnsupported
	}
	return p.check(dir), nil
}

func (p *program) check(dir string) *types.Package {
	if p.packages[dir] == nil {
		var files []*ast.File
		for _, file := range slices.Sorted(maps.Keys(p.files)) {
			if path.Dir(file) == dir {
				files = append(files, p.files[file])
			}
		}
		config := types.Config{Importer: p, Error: func(error) {}}
		p.packages[dir], _ = config.Check(dir, p.fset, files, &p.info)
	}
	return p.packages[dir]
}

// specs are the arguments of the methods of zfs.Client that create a dataset or a snapshot.
var specs = []string{"pkg/linux/zfs.Spec", "pkg/linux/zfs.SnapshotSpec", "pkg/linux/zfs.ReceiveSpec"}

// takesSpace reports whether a name is a method that takes space from a pool, or the function that computes a
// reservation. It also covers each interface with such a method, and a call whose receiver has an unknown type.
func (p *program) takesSpace(name *ast.Ident, parent ast.Node) bool {
	function, isFunction := p.info.Uses[name].(*types.Func)
	call, isCall := parent.(*ast.CallExpr)
	isUnknownCall := p.info.Uses[name] == nil && isCall && len(call.Args) > 1 && types.ExprString(call.Args[len(call.Args)-1]) != "metav1.CreateOptions{}"
	switch name.Name {
	case "SnapshotEach", "CloneReadOnly", "ReserveAgain", "SizeSettings":
		return true
	case "Create", "Clone", "Copy", "Receive", "Snapshot":
		isSpec := func(v *types.Var) bool { return slices.Contains(specs, v.Type().String()) }
		return isUnknownCall || isFunction && slices.ContainsFunc(slices.Collect(function.Signature().Params().Variables()), isSpec)
	}
	return false
}

func isReservation(n ast.Node) bool {
	literal, isLiteral := n.(*ast.BasicLit)
	return isLiteral && slices.Contains([]string{`"refreservation"`, `"reservation"`}, literal.Value)
}

// setsNothing reports whether a node only reads, compares or removes the reservation that it names.
func setsNothing(grandparent, parent ast.Node) bool {
	switch n := parent.(type) {
	case *ast.BinaryExpr:
		return true
	case *ast.CallExpr:
		name := types.ExprString(n.Fun)
		return name == "delete" || strings.HasSuffix(name, ".Bytes")
	case *ast.KeyValueExpr:
		setting := grandparent.(*ast.CompositeLit)
		return isNone(n) || types.ExprString(n.Key) == "Name" && slices.ContainsFunc(setting.Elts, isNone)
	}
	return false
}

func isNone(element ast.Expr) bool {
	pair, isPair := element.(*ast.KeyValueExpr)
	return isPair && types.ExprString(pair.Value) == `"none"`
}

// takers returns the names by which a file takes space.
func (p *program) takers(file string) (names []string) {
	p.check(path.Dir(file))
	ast.PreorderStack(p.files[file], nil, func(n ast.Node, stack []ast.Node) bool {
		if selector, isSelector := n.(*ast.SelectorExpr); isSelector && !p.isOfPackage(selector) && p.takesSpace(selector.Sel, stack[len(stack)-1]) {
			names = append(names, selector.Sel.Name)
		} else if isReservation(n) && !setsNothing(stack[len(stack)-2], stack[len(stack)-1]) {
			names = append(names, "reservation")
		}
		return true
	})
	return names
}

// isOfPackage reports whether a selector names a function of another module, such as slices.Clone.
func (p *program) isOfPackage(selector *ast.SelectorExpr) bool {
	name, _ := selector.X.(*ast.Ident)
	_, isPackage := p.info.Uses[name].(*types.PkgName)
	return isPackage && p.info.Uses[selector.Sel] == nil
}

func TestSpaceIsTakenThroughRoom(t *testing.T) {
	p, found := readProgram(t), map[string]bool{}
	for file := range p.files {
		if within(file, room, "pkg/linux/zfs", "proto") {
			continue
		}
		for _, name := range p.takers(file) {
			taker := file + " " + name
			if found[taker] = true; admitted[taker] == "" {
				t.Errorf("%s uses %s without an admission: use a room.Permit for a snapshot, or ask room.Guard first and add the use to admitted", file, name)
			}
		}
	}
	for taker := range admitted {
		if !found[taker] {
			t.Errorf("%s takes no space: remove it from admitted", taker)
		}
	}
}

func TestRuleForSpaceFindsEachKindOfTaker(t *testing.T) {
	const head = `package planted
import ("context"; "slices"; "sync/atomic"; "` + module + `pkg/linux/zfs"; "` + module + `pkg/controller/class")
type creator interface{ Create(context.Context, zfs.Spec) error }
type other interface{ Create(context.Context, string) error }
func f(c context.Context, client *zfs.Client, store creator, o other, hidden *atomic.Pointer[zfs.Client], d zfs.Dataset, values map[string]string) {`
	p := readProgram(t)
	for statement, want := range map[string]string{
		`client.Create(c, zfs.Spec{})`:                                        "Create",
		`store.Create(c, zfs.Spec{})`:                                         "Create",
		`hidden.Load().Clone(c, "a@s", zfs.Spec{})`:                           "Clone",
		`client.Snapshot(c, zfs.SnapshotSpec{})`:                              "Snapshot",
		`receive := client.Receive; _ = receive`:                              "Receive",
		`client.SnapshotEach(c, nil)`:                                         "SnapshotEach",
		`_ = zfs.Setting{Name: "refreservation", Value: "1"}`:                 "reservation",
		`values["reservation"] = "1"`:                                         "reservation",
		`client.SetAll(c, "a", class.SizeSettings(class.Params{}, 1))`:        "SizeSettings",
		`o.Create(c, "a"); _ = slices.Clone([]int64{d.Bytes("reservation")})`: "",
	} {
		const file = "pkg/planted/planted.go"
		delete(p.packages, path.Dir(file))
		p.parse(t, file, head+statement+"}")
		if got := strings.Join(p.takers(file), " "); got != want {
			t.Errorf("%s: got %q, want %q", statement, got, want)
		}
	}
}

func TestOnlyRoomComputesWithItsLevels(t *testing.T) {
	for file, parsed := range readProgram(t).files {
		for n := range ast.Preorder(parsed) {
			if selector, isSelector := n.(*ast.SelectorExpr); isSelector && slices.Contains([]string{"room.Headroom", "room.Floor"}, types.ExprString(selector)) {
				t.Errorf("%s uses %s: add the rule to %s", file, types.ExprString(selector), room)
			}
		}
	}
}
