package main

import (
	"cmp"
	"fmt"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
)

// progressLine shows progress on one line of a terminal. It writes nothing to a file or a pipe.
type progressLine struct{ terminal *os.File }

func (l progressLine) show(p admin.Progress) {
	l.replace(fmt.Sprintf("[%d/%d] %s", p.Done+1, p.Total, p.Text))
}

// replace overwrites the line. It cuts the text, because a wrapped line cannot be overwritten.
func (l progressLine) replace(text string) {
	if size := terminalOf(l.terminal); size != nil {
		width := cmp.Or(size.Columns, 80) - 1
		_, _ = fmt.Fprintf(l.terminal, "\r%-*.*s\r", width, width, terminal.EscapeLine(text)) // a failed write must not stop the command
	}
}
