package inputs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strings"
)

const module = "github.com/tarn-csi/tarn/"

// references lists the parts of the checkout that a source file mentions outside its comments.
type references struct {
	// imports are directories of the checkout.
	imports []string
	// words may be the paths of pages or of testdata.
	words []string
}

var (
	pathLike      = regexp.MustCompile(`[\w./-]*(\.md\b|/testdata\b)`)
	scriptComment = regexp.MustCompile(`(?m)^\s*#.*`)
)

func referencesOfGo(name string, text []byte) (r references, _ error) {
	source, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return r, err
	}
	for node := range ast.Preorder(source) {
		switch node := node.(type) {
		case *ast.ImportSpec:
			if dir, isOwn := strings.CutPrefix(strings.Trim(node.Path.Value, `"`), module); isOwn {
				r.imports = append(r.imports, dir)
			}
		case *ast.BasicLit:
			r.words = append(r.words, pathLike.FindAllString(node.Value, -1)...)
		case *ast.SelectorExpr:
			if node.Sel.Name == "Read" && types.ExprString(node.X) == "markdown" { // it reads all pages
				r.words = append(r.words, "*.md")
			}
		}
	}
	return r, nil
}

func referencesOfScript(text []byte) references {
	return references{words: pathLike.FindAllString(scriptComment.ReplaceAllString(string(text), ""), -1)}
}
