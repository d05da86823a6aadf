package main

import (
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// escapingWriter escapes control characters, because commands print untrusted paths and
// property values. Callers must not split a UTF-8 character across two writes.
type escapingWriter struct{ w io.Writer }

func (e escapingWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(e.w, volume.Escape(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

func isTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}
