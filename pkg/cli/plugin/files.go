package plugin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/shell"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/unpack"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// restoreFiles turns `backup restore --path` into `files get`, because Tarn's --to is a directory of the host.
func (c *call) restoreFiles(ctx context.Context) error {
	if len(c.args) != 1 || c.flag("path") == "" || c.flag("to") == "" {
		return errors.New("single files need one claim, --path and --to")
	}
	if others := formatFlags(c.cmd.Flags(), "apply as cancel dry-run pv-only storage-class to-kms to-pool"+formats); len(others) > 0 {
		return fmt.Errorf("cannot combine --path with %s", shell.Quote(others))
	}
	c.command, c.added = command{path: "files get", passed: fileSource}, nil
	c.args = append(c.args, givenValues(c.cmd.Flags(), "path")...)
	return c.getFiles(ctx)
}

func (c *call) getFiles(ctx context.Context) error {
	dir := c.flag("to")
	if dir == "" {
		if install.TerminalOf(os.Stdout) != nil {
			return errors.New("standard output is a terminal: pass --to DIRECTORY, or redirect the tar archive")
		}
		return c.pass(ctx)
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	// The partial file must go even if stderr is a closed pipe, and before a second Ctrl-C can end the process.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	r, w := io.Pipe()
	defer context.AfterFunc(ctx, func() { w.CloseWithError(errors.New("the command was interrupted")) })()
	done := make(chan error, 1)
	go func() {
		err := c.runTarn(ctx, podexec.Streams{Out: w})
		w.CloseWithError(err)
		done <- err
	}()
	summary, err := unpack.Tar(r, dir, c.note)
	if err == nil {
		_, err = io.Copy(io.Discard, r) // the exit status follows the archive's padding
	}
	r.CloseWithError(err)
	if result := <-done; result != nil && (err == nil || errors.Is(err, result)) {
		err = result
	}
	if err != nil {
		c.note(fmt.Sprintf("the fetch is incomplete; files written to %s: %d", dir, summary.Files))
		return err
	}
	_, err = fmt.Fprintf(os.Stdout, "files written to %s: %d, with %s\n", dir, summary.Files, volume.Size(summary.Bytes))
	return err
}
