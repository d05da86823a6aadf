package plugin

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

func (c *call) report(ctx context.Context) error {
	file := c.takeFile("tarn-report-" + time.Now().UTC().Format("20060102-150405") + ".tar.gz")
	if file == standardStream && install.TerminalOf(os.Stdout) != nil {
		return errors.New("standard output is a terminal: redirect it, or name a file")
	}
	if err := checkNew(file); err != nil {
		return err
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	var archive bytes.Buffer
	if err := c.runTarn(ctx, podexec.Streams{Out: &archive}, standardStream); err != nil {
		return err
	}
	// The plain exec for an old pod can lose the end of its output.
	content, err := gzip.NewReader(bytes.NewReader(archive.Bytes()))
	if err == nil {
		_, err = io.Copy(io.Discard, content)
	}
	if err != nil {
		return fmt.Errorf("the archive is incomplete: %w: repeat the command", err)
	}
	return c.writeNew(file, archive.Bytes())
}
