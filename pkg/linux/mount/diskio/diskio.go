// Package diskio accesses block devices from a child process, so that a hung disk blocks
// only the child. The host's dd cannot be used for this, because the uutils version of dd
// cannot read with O_DIRECT.
//
// The child is a second instance of the running program. Any program that imports this
// package, including a test binary, acts as the child if os.Args[0] equals the constant
// Tool.
package diskio

import (
	"errors"
	"fmt"
	"io"
	"os"
)

const (
	// Tool is the child's name in process lists, logs and metrics.
	Tool = "tarn-diskio"
	// Executable is the path of the running program. This path still works after a chroot, and
	// after an upgrade has replaced the program file.
	Executable = "/proc/self/exe"
)

func init() {
	if len(os.Args) == 0 || os.Args[0] != Tool {
		return
	}
	if err := serve(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serve runs the child process's command.
func serve(args []string, stdout io.Writer) error {
	switch {
	case len(args) >= 4 && (args[0] == "read" || args[0] == "peek"):
		return read(args[1], Mode(args[2]), args[3:], args[0] == "peek", stdout)
	case len(args) == 4 && args[0] == "mark":
		return mark(args[1], Mode(args[2]), args[3])
	case len(args) == 4 && args[0] == "unmark":
		return unmark(args[1], Mode(args[2]), args[3])
	case len(args) == 3 && args[0] == "grow":
		return grow(args[1], args[2])
	case len(args) == 3 && args[0] == "trim":
		return trim(args[1], args[2], stdout)
	}
	return errors.New("usage: " + Tool + " read|peek DEVICE direct|cached OFFSET+LENGTH... | mark|unmark DEVICE direct|cached SERIAL | grow DIRECTORY BLOCKS | trim DIRECTORY 'MAJOR:MINOR OFFSET+LENGTH'")
}
