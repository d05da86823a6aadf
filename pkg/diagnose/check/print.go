package check

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
)

// Print writes one line per finding, including the suggested fix.
func Print(w io.Writer, list []Finding) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, f := range list {
		text := f.Found
		if f.Advice != "" {
			text += ": " + f.Advice
		}
		if _, err := fmt.Fprintf(t, "%s\t%s\t%s\n", f.Status, terminal.EscapeLine(f.Name), terminal.EscapeLine(text)); err != nil {
			return err
		}
	}
	return t.Flush()
}
