package run

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
)

// PipeError contains one error for each of the two commands in a pipeline. Often both are
// set, because a failing command usually makes the other command fail. A non-nil field is an
// *Error or wraps an *Error.
type PipeError struct{ From, To error }

func (e *PipeError) Error() string {
	switch {
	case e.To == nil:
		return e.From.Error()
	case e.From == nil:
		return e.To.Error()
	}
	return fmt.Sprintf("%v; %v", e.From, e.To)
}

// Unwrap returns the non-nil errors of the two commands.
func (e *PipeError) Unwrap() []error {
	var list []error
	for _, err := range []error{e.From, e.To} {
		if err != nil {
			list = append(list, err)
		}
	}
	return list
}

// Pipe runs the pipeline `from | to` without a shell. It waits for both commands and returns
// the stdout of the second command. The piped data does not pass through this process. When
// ctx ends, the process groups of both commands are killed.
//
// If the second command exits early, the first gets SIGPIPE. If the first command exits early,
// the second sees a normal EOF and must detect the truncation itself. The second command's Stdin
// is ignored. Any error is a *PipeError.
func (r *Runner) Pipe(ctx context.Context, from, to Cmd) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, &PipeError{From: from.startError(err), To: to.startError(err)}
	}
	read, write, err := os.Pipe()
	if err != nil {
		return nil, &PipeError{From: from.startError(err), To: to.startError(err)}
	}
	running, kill := context.WithCancel(ctx)
	defer kill()

	var stdout bytes.Buffer
	second, err := r.start(running, to, read, &stdout)
	if err != nil {
		return nil, &PipeError{From: errors.Join(read.Close(), write.Close()), To: err}
	}
	first, err := r.start(running, from, from.input(), write)
	if err != nil {
		kill() // Kill the second command before closing the pipe, or it would run with empty input.
		to := ignoreIfKilled(ctx, second.wait(running))
		return nil, &PipeError{From: errors.Join(err, read.Close(), write.Close()), To: to}
	}
	// Close both ends of the pipe in this process. Otherwise the children would never get EOF or
	// SIGPIPE.
	if err := errors.Join(read.Close(), write.Close()); err != nil {
		kill()
		return nil, &PipeError{From: errors.Join(err, first.wait(running)), To: second.wait(running)}
	}
	firstErr := make(chan error, 1)
	go func() { firstErr <- first.wait(ctx) }()
	e := &PipeError{To: second.wait(ctx)}
	if e.From = <-firstErr; e.From != nil || e.To != nil {
		return stdout.Bytes(), e
	}
	return stdout.Bytes(), nil
}

// ignoreIfKilled filters the error of a child process that Pipe killed on purpose. That
// error is expected, so the result is normally nil. The error is returned only if the
// caller's context has ended.
func ignoreIfKilled(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return nil
	}
	return err
}
