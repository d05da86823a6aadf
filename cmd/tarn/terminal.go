package main

import (
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

// escapingWriter escapes control characters, because commands print untrusted paths and
// property values. Callers must not split a UTF-8 character across two writes.
type escapingWriter struct{ w io.Writer }

func (e escapingWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(e.w, terminal.Escape(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

func isTerminal(f *os.File) bool { return terminalOf(f) != nil }

// terminalOf returns nil unless f is a terminal, or `kubectl tarn` connects f to a terminal.
func terminalOf(f *os.File) *podexec.Terminal {
	if c := remoteConsole; c != nil {
		return map[*os.File]*podexec.Terminal{os.Stdin: c.In, os.Stdout: c.Out, os.Stderr: c.Err}[f]
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return nil
	}
	return &podexec.Terminal{Columns: int(size.Col), Rows: int(size.Row)}
}
