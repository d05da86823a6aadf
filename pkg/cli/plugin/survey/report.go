package survey

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/base/yamlout"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch/overview"
)

// namedNodes limits the nodes that a problem lists, unless the format is wide.
const namedNodes = 5

// Report is the output of `kubectl tarn status`.
type Report struct {
	Cluster Result
	// Storage is the output of `tarn status`. It is nil if no pod has answered.
	Storage *overview.Overview
	// IsPartial is true if Storage is nil, or lacks a host or a pool.
	IsPartial bool
}

// Print writes the report in the format json or yaml, or as text for the formats wide and "".
func (r Report) Print(w io.Writer, format string) error {
	if format != "json" && format != "yaml" {
		return r.printText(w, format == "wide")
	}
	encode := encodeJSON
	if format == "yaml" {
		encode = yamlout.LikeJSON
	}
	text, err := encode(r.document())
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, terminal.Escape(string(text)))
	return err
}

// problems puts those of the pods before those of the storage, which they can cause.
func (r Report) problems(convert func(Problem) Problem) []Problem {
	list := []Problem{}
	for _, p := range r.Cluster.Problems {
		list = append(list, convert(p))
	}
	if r.Storage != nil {
		for _, p := range r.Storage.Problems {
			list = append(list, Problem{Problem: p})
		}
	}
	return worstFirst(list)
}

func (r Report) printText(w io.Writer, isWide bool) error {
	most := namedNodes
	if isWide {
		most = math.MaxInt
	}
	var rows []overview.Problem
	for _, p := range r.problems(func(p Problem) Problem { return Problem{Problem: p.forText(most)} }) {
		rows = append(rows, p.Problem)
	}
	screen := overview.Screen{IsWide: isWide, HasRemedies: len(r.Cluster.Problems) > 0, IsPartial: r.IsPartial, Unread: r.Cluster.Unread}
	if r.Storage == nil {
		return screen.PrintProblems(w, rows)
	}
	all := *r.Storage
	all.Problems = rows
	if err := screen.Print(w, all); err != nil || r.Cluster.UnaskedNodes == 0 {
		return err
	}
	_, err := fmt.Fprintln(w, r.Cluster.describeUnasked())
	return err
}

func (r Result) describeUnasked() string {
	return fmt.Sprintf("Ready nodes whose daemons were not asked: %d. Their problems appear in the metrics, and in `kubectl tarn check --node NAME`.", r.UnaskedNodes)
}

// document omits hosts, pools and claims if no pod has answered, because empty lists and zeros would be wrong.
func (r Report) document() any {
	document := struct {
		Problems []Problem `json:"problems"`
		*overview.Overview
		Unread       []string `json:"unread,omitempty"`
		UnaskedNodes int      `json:"unaskedNodes,omitempty"`
	}{r.problems(func(p Problem) Problem { return p }), r.Storage, slices.Clone(r.Cluster.Unread), r.Cluster.UnaskedNodes}
	if r.IsPartial {
		document.Unread = append(document.Unread, "hosts or pools: see the error of the command")
	}
	return document
}

func encodeJSON(document any) ([]byte, error) {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	err := e.Encode(document)
	return out.Bytes(), err
}
