package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"strings"
	"testing"
)

// namesALink lists the files that may name udev's link to a zvol, and what they need the name for. None of them
// opens the link, or gives it to a program or to the kernel to open.
var namesALink = map[string]string{
	"pkg/diagnose/check/lvm.go":                "a filter for lvm.conf",
	"pkg/controller/localaccess/machine.go":    "the source for zvol.Opener",
	"pkg/controller/destroy/destroy.go":        "advice",
	"pkg/controller/move/drain.go":             "a comparison with the source of an export",
	"pkg/controller/orphan/export.go":          "a comparison with the source of an export",
	"pkg/controller/publish/damaged.go":        "a comparison with the source of an export",
	"pkg/controller/publish/desired.go":        "the source of an export",
	"pkg/controller/reconcile/early.go":        "hints for zvol.Opener",
	"pkg/controller/reconcile/keystates.go":    "a comparison with the source of an export",
	"pkg/controller/record/volume.go":          "the source of an export",
	"pkg/datapath/export/zvol/device.go":       "the source of an export",
	"pkg/controller/importing/mover/target.go": "the label of the old driver's backstore",
	"pkg/controller/importing/mover/undo.go":   "the label of the old driver's backstore",
}

// A link in /dev/zvol can be lost, or point to another zvol.
func TestOnlyZvoldevFindsAZvol(t *testing.T) {
	for file := range readImports(t) {
		if within(file, "pkg/linux/zfs/zvoldev") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), path.Join(root, file), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		var found string
		for n := range ast.Preorder(parsed) {
			if name := linkName(n); name != "" {
				found = name
			}
		}
		switch _, isListed := namesALink[file]; {
		case found != "" && !isListed:
			t.Errorf("%s uses %s: open the zvol by its dataset with zvoldev.Open", file, found)
		case found == "" && isListed:
			t.Errorf("%s names no link: remove it from namesALink", file)
		}
	}
}

// linkName returns the text of a node that gives a path in /dev/zvol, or "".
func linkName(n ast.Node) string {
	switch n := n.(type) {
	case *ast.SelectorExpr:
		if text := types.ExprString(n); text == "zvoldev.Link" || n.Sel.Name == "ZvolLink" {
			return text
		}
	case *ast.BasicLit:
		if strings.Contains(n.Value, "dev/zvol") || n.Value == `"zvol/"` {
			return n.Value
		}
	}
	return ""
}
