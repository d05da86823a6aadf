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

	"pkg/controller/provision/copy.go Copy":     "Guard.Begin",
	"pkg/controller/provision/copy.go Snapshot": "Guard.Begin",
	"pkg/controller/provision/fill.go Create":   "Guard.Begin",
	"pkg/replica/receive/stream.go Receive":     "Guard.BeginBelow",

	"pkg/controller/adopt/clone_move.go Clone": "none: the clone has neither data nor a reservation",
	"pkg/controller/pool/dataset.go Create":    "none: the dataset is empty",
	"pkg/replica/pool.go Create":               "none: the dataset is empty",
	"pkg/replica/receive/tidy.go Create":       "none: the dataset is empty",
}

// takesSpace reports whether a call is one of the methods of zfs.Client that take space from a pool. Other types have
// methods with the common names too, so those count only on a value named zfs.
func takesSpace(call *ast.CallExpr, method *ast.SelectorExpr) bool {
	switch method.Sel.Name {
	case "SnapshotEach":
		return true
	case "Snapshot":
		return len(call.Args) == 2 && types.ExprString(call.Args[0]) == "ctx"
	case "Create", "Clone", "Copy", "Receive":
		receiver := "." + strings.ToLower(types.ExprString(method.X))
		return strings.HasSuffix(receiver, ".zfs") || strings.HasSuffix(receiver, ".z")
	}
	return false
}

// eachMethodCall visits the calls of the form x.Name(...) in the program, except for those in the given folders.
func eachMethodCall(t *testing.T, except []string, visit func(file string, call *ast.CallExpr, method *ast.SelectorExpr)) {
	for file := range readImports(t) {
		if within(file, except...) {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), path.Join(root, file), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(parsed) {
			if call, ok := n.(*ast.CallExpr); ok {
				if method, ok := call.Fun.(*ast.SelectorExpr); ok {
					visit(file, call, method)
				}
			}
		}
	}
}

func TestSpaceIsTakenThroughRoom(t *testing.T) {
	found := map[string]bool{}
	eachMethodCall(t, []string{room, "pkg/zfs"}, func(file string, call *ast.CallExpr, method *ast.SelectorExpr) {
		if !takesSpace(call, method) {
			return
		}
		taker := file + " " + method.Sel.Name
		if found[taker] = true; admitted[taker] == "" {
			t.Errorf("%s calls %s without an admission: use a room.Permit for a snapshot, or ask room.Guard first and add the call to admitted", file, method.Sel.Name)
		}
	})
	for taker := range admitted {
		if !found[taker] {
			t.Errorf("%s takes no space: remove it from admitted", taker)
		}
	}
}

func TestOnlyRoomComputesWithItsLevels(t *testing.T) {
	eachMethodCall(t, nil, func(file string, _ *ast.CallExpr, method *ast.SelectorExpr) {
		if name := types.ExprString(method); slices.Contains([]string{"room.Headroom", "room.Floor"}, name) {
			t.Errorf("%s calls %s: add the rule to %s", file, name, room)
		}
	})
}
