package kubectl

import (
	"context"
	"errors"
	"io"
	"time"
)

// Stream runs kubectl while use reads its output and writes its input. That kubectl survives Ctrl-C, so use can
// still end the remote command. A failure of kubectl counts only if use fails too.
func (c *Client) Stream(use func(io.Reader, io.Writer) error, args ...string) error {
	ctx, kill := context.WithCancel(context.Background())
	defer kill()
	cmd, filter := c.command(ctx, args), &errorFilter{rest: c.Messages}
	cmd.Stderr = filter
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := c.startShielded(cmd); err != nil {
		return filter.explain(err)
	}
	err := use(stdout, stdin)
	defer time.AfterFunc(exitTimeout, kill).Stop()
	exitErr := errors.Join(stdin.Close(), filter.explain(cmd.Wait()))
	if err != nil && ctx.Err() == nil {
		return errors.Join(err, exitErr)
	}
	return err
}
