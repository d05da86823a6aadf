// Package yamlout formats the YAML that commands print. The text keeps its meaning after terminal.Escape, through
// which all output passes on its way to a terminal. The package parses no YAML of users.
package yamlout

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
)

// LikeJSON returns one document with the fields that v has in JSON, sorted by name.
func LikeJSON(v any) ([]byte, error) {
	raw, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	var plain any
	if err := d.Decode(&plain); err != nil {
		return nil, err
	}
	return marshal(withNumberNodes(plain), 4)
}

// Manifest returns one document with the YAML fields of v, indented as Kubernetes does.
func Manifest(v any) ([]byte, error) { return marshal(v, 2) }

// withNumberNodes replaces each json.Number in v with a node, because the encoder would print it as a quoted string.
func withNumberNodes(v any) any {
	switch v := v.(type) {
	case json.Number:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: v.String()}
	case []any:
		for i := range v {
			v[i] = withNumberNodes(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = withNumberNodes(v[key])
		}
	}
	return v
}

func marshal(v any, indent int) ([]byte, error) {
	// Node.Encode writes text and parses it again. The encoder's block style garbles some strings that start with
	// white space, and the flow style uses no blocks.
	var wrapper yaml.Node
	if err := wrapper.Encode(struct {
		Value []any `yaml:"value,flow"`
	}{[]any{v}}); err != nil {
		return nil, err
	}
	document := wrapper.Content[1].Content[0]
	if err := restyle(document); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(indent)
	err := errors.Join(e.Encode(document), e.Close())
	return out.Bytes(), err
}

// restyle gives n and its content the usual block style, but puts each fragile string into double quotes.
func restyle(n *yaml.Node) error {
	n.Style = 0
	switch isString := n.Kind == yaml.ScalarNode && n.Tag == "!!str"; {
	case n.Tag == "!!merge", isString && isFragile(n.Value): // the parser takes the string "<<" for a merge key
		n.Tag, n.Style = "!!str", yaml.DoubleQuotedStyle
	case isString:
		return n.Encode(n.Value) // this quotes words such as "no", which are booleans in YAML 1.1
	}
	for _, child := range n.Content {
		if err := restyle(child); err != nil {
			return err
		}
	}
	return nil
}

// isFragile reports whether text needs double quotes. Only there does YAML read the escapes of terminal.Escape, and
// only there does the encoder keep all white space at both ends.
func isFragile(text string) bool {
	return terminal.Escape(text) != text || strings.TrimSpace(text) != strings.TrimSuffix(text, "\n") || text == "\n"
}
