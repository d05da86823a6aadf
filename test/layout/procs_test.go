package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"testing"
)

// listsProcesses has the other files that may list the processes, and the reason.
var listsProcesses = map[string]string{
	"pkg/base/run/group.go": "procs imports this package",
}

var (
	// lister matches the name of a function that can list a directory.
	lister = regexp.MustCompile(`(?i)^(glob|readdir|listdir|walkdir|walk|open)$`)
	// everyProcess matches a pattern such as /proc/[0-9]*/fd, also if it is joined from parts.
	everyProcess = regexp.MustCompile(`(?i)proc(dir)?[/"(), +]+(\[[01]-9\]|\*)`)
	// procDirectory matches an argument that names /proc itself.
	procDirectory = regexp.MustCompile(`(?i)(\bproc(dir)?|procs\.Host\.Dir)[/"()]*$`)
)

// A search of its own would need its own rules for processes that exit or hang.
func TestOnlyProcsListsProcesses(t *testing.T) {
	for file := range readImports(t) {
		if within(file, "pkg/linux/procs") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), path.Join(root, file), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		var found string
		for n := range ast.Preorder(parsed) {
			if call, isCall := n.(*ast.CallExpr); isCall && isProcessListing(call) {
				found = types.ExprString(call)
			}
		}
		switch _, isListed := listsProcesses[file]; {
		case found != "" && !isListed:
			t.Errorf("%s lists the processes with %s: use package procs", file, found)
		case found == "" && isListed:
			t.Errorf("%s lists no processes: remove it from listsProcesses", file)
		}
	}
}

func isProcessListing(call *ast.CallExpr) bool {
	name, isName := call.Fun.(*ast.Ident)
	if selector, isSelector := call.Fun.(*ast.SelectorExpr); isSelector {
		name, isName = selector.Sel, true
	}
	return isName && lister.MatchString(name.Name) && slices.ContainsFunc(call.Args, func(arg ast.Expr) bool {
		text := types.ExprString(arg)
		return everyProcess.MatchString(text) || procDirectory.MatchString(text)
	})
}
