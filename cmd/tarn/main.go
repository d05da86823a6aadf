// Command tarn is a CSI driver that provides ZFS volumes over NFS and iSCSI.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	_ "time/tzdata" // the image and minimal hosts have no zone files
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal starts a graceful shutdown and removes the handler, so a second signal
	// terminates the process immediately.
	context.AfterFunc(ctx, stop)
	root := rootCommand()
	err := root.ExecuteContext(untilHangup(ctx, root, os.Args[1:]))
	if err == nil {
		return
	}
	if code, ok := errors.AsType[exitCode](err); ok {
		os.Exit(int(code))
	}
	root.PrintErrln("tarn:", err)
	os.Exit(1)
}

// exitCode is an error that sets the exit status without printing a message.
type exitCode int

func (e exitCode) Error() string { return fmt.Sprintf("exit status %d", int(e)) }
