package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strconv"
	"testing"
)

// protocolNeutral lists the folders that must work for any protocol. Each may name one only in the
// listed files and folders. The import takes over the NFS shares and iSCSI targets of other drivers.
var protocolNeutral = map[string][]string{
	"pkg/controller": {"pkg/controller/importing"},
	"pkg/csi":        nil,
	"pkg/ephemeral":  nil,
	"pkg/node":       {"pkg/node/nfs.go"},
}

// A comparison with one protocol treats every other protocol alike, whatever its kind.
func TestServicesNameNoProtocol(t *testing.T) {
	for file := range readImports(t) {
		for dir, allowed := range protocolNeutral {
			if !within(file, dir) || within(file, allowed...) {
				continue
			}
			parsed, err := parser.ParseFile(token.NewFileSet(), path.Join(root, file), nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			for n := range ast.Preorder(parsed) {
				if name := protocolName(n); name != "" {
					t.Errorf("%s uses %s: ask for the volume's kind, or let the exporter or attacher answer", file, name)
				}
			}
		}
	}
}

// protocolName returns the text of a node that stands for one protocol, or "".
func protocolName(n ast.Node) string {
	switch n := n.(type) {
	case *ast.SelectorExpr:
		if slices.Contains([]string{"NFS", "ISCSI", "IQN", "IQNScheme"}, n.Sel.Name) {
			return n.Sel.Name
		}
	case *ast.BasicLit:
		if text, _ := strconv.Unquote(n.Value); text == "nfs" || text == "iscsi" {
			return n.Value
		}
	}
	return ""
}
