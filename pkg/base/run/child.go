package run

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
)

// child is a running Cmd.
type child struct {
	Cmd
	cmd    *exec.Cmd
	stderr tail
	// pipes copy the process's stdout and stderr.
	pipes []*outputPipe
	done  func(error)
	ended func() // tells pkg/base/failpoint that the process has ended
}

// start starts and tracks a child process. Any error is an *Error.
func (r *Runner) start(ctx context.Context, c Cmd, stdin io.Reader, stdout io.Writer) (*child, error) {
	k := &child{Cmd: c, cmd: exec.CommandContext(ctx, cmp.Or(c.Path, c.Tool), c.Args...), stderr: tail{limit: maxStderrBytes}}
	k.cmd.Args[0] = c.Tool
	k.cmd.Env, k.cmd.Dir = c.Env, c.Dir
	if c.Env == nil {
		k.cmd.Env = environment()
	}
	k.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if c.EndsWithThread {
		k.cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	}
	if c.IsAlone {
		k.cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWPID
	}
	k.cmd.Cancel = func() error { return killGroup(k.cmd.Process.Pid) }
	k.cmd.WaitDelay = pipeGrace
	k.cmd.ExtraFiles = c.ExtraFiles
	k.cmd.Stdin = stdin
	ended, err := failpoint.Begin(ctx, failpoint.Child, c.Tool+" "+c.mask(verb(c.Args)))
	if err != nil {
		return nil, c.startError(err)
	}
	k.ended = ended
	k.done = r.Track(ctx, c.Tool, c.mask(verb(c.Args)), c.line())
	if err := k.launch(ctx, stdout); err != nil {
		err = k.wrapError(ctx, err)
		k.done(err)
		k.ended()
		return nil, err
	}
	if c.Started != nil {
		c.Started(k.cmd.Process.Pid)
	}
	return k, nil
}

// launch starts the process and connects its output. If stdout is a file, the process writes
// to it directly.
func (k *child) launch(ctx context.Context, stdout io.Writer) (err error) {
	var writeEnds []*os.File
	defer func() {
		for _, f := range writeEnds {
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			err = errors.Join(err, k.closePipes(ctx))
		}
	}()
	for _, out := range []struct {
		to   io.Writer
		file *io.Writer
	}{{stdout, &k.cmd.Stdout}, {cmp.Or[io.Writer](k.Stderr, &k.stderr), &k.cmd.Stderr}} {
		if f, ok := out.to.(*os.File); ok {
			*out.file = f
			continue
		}
		o, f, err := newOutputPipe(out.to)
		if err != nil {
			return err
		}
		k.pipes, writeEnds, *out.file = append(k.pipes, o), append(writeEnds, f), f
	}
	return k.cmd.Start()
}

// closePipes reads the child's remaining output and closes the pipes. The child might have
// started a daemon that inherited the pipes, so closePipes waits at most pipeGrace for EOF.
// If ctx ends during that wait, closePipes returns ctx's error.
func (k *child) closePipes(ctx context.Context) (err error) {
	grace, cancel := context.WithTimeoutCause(ctx, pipeGrace, errGrace)
	defer cancel()
	for _, o := range k.pipes {
		err = errors.Join(err, o.close(grace))
	}
	return err
}

// wait blocks until the child exits. If ctx has ended, it then blocks until the rest of the
// child's process group has exited. Any error is an *Error.
func (k *child) wait(ctx context.Context) error {
	err := k.cmd.Wait()
	if errors.Is(err, exec.ErrWaitDelay) && ctx.Err() == nil {
		err = nil // the child succeeded without reading all of its input
	}
	if pipeErr := k.closePipes(ctx); err == nil {
		err = pipeErr
	}
	if ctx.Err() != nil {
		endGroup(k.cmd.Process.Pid)
	}
	if err != nil {
		err = k.wrapError(ctx, err)
	}
	k.done(err)
	k.ended()
	return err
}

func (k *child) wrapError(ctx context.Context, err error) error {
	e := &Error{Line: k.line(), Code: -1, Stderr: k.stderrSummary(&k.stderr), Err: err}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		e.Code = exit.ExitCode()
	}
	if errors.Is(err, exec.ErrNotFound) {
		e.Err = MissingError(k.Tool)
	}
	if ctx.Err() != nil {
		e.Code, e.Err = -1, ctx.Err()
	}
	return e
}

// line returns the command line with secrets masked.
func (c Cmd) line() string { return c.mask(c.Tool + " " + strings.Join(c.Args, " ")) }

// input returns the child's stdin. A nil result selects the null device.
func (c Cmd) input() io.Reader {
	if c.InputFile != nil {
		return c.InputFile
	}
	if c.Stdin == nil {
		return nil
	}
	return bytes.NewReader(c.Stdin)
}

// startError wraps an error that occurred before the process was started.
func (c Cmd) startError(err error) error { return &Error{Line: c.line(), Code: -1, Err: err} }
