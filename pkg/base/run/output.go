package run

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// outputPipe copies the complete output of a child process. It replaces the pipes that
// exec.Cmd provides, because exec.Cmd closes those pipes after WaitDelay. On an overloaded
// host, some output can still be unread at that point and would be lost.
type outputPipe struct {
	read *os.File
	to   io.Writer
	done chan error
}

// newOutputPipe creates a pipe and starts copying data from the pipe to the given writer.
// The returned file is the write end of the pipe. The caller must close this file after
// starting the child.
func newOutputPipe(to io.Writer) (*outputPipe, *os.File, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	o := &outputPipe{read: read, to: to, done: make(chan error, 1)}
	go func() {
		_, err := io.Copy(o.to, o.read)
		o.done <- err
	}()
	return o, write, nil
}

// errGrace is the cancellation cause when pipeGrace expires.
var errGrace = errors.New("the pipes are still open")

// close finishes copying after the child has exited. If another process still has the pipe
// open, close waits until the grace context ends. A normal expiry of the grace period
// (errGrace) is not an error. If the context ends for any other reason, close returns the
// context's error.
func (o *outputPipe) close(grace context.Context) error {
	select {
	case err := <-o.done:
		return errors.Join(err, o.read.Close())
	case <-grace.Done():
	}
	if err := o.read.SetReadDeadline(time.Now()); err != nil {
		return errors.Join(err, o.read.Close())
	}
	err := <-o.done
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = o.drain()
		if !errors.Is(context.Cause(grace), errGrace) {
			err = errors.Join(err, grace.Err())
		}
	}
	return errors.Join(err, o.read.Close())
}

// drain copies the data that is currently buffered in the pipe.
func (o *outputPipe) drain() error {
	if err := o.read.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	conn, err := o.read.SyscallConn()
	if err != nil {
		return err
	}
	bytes, ioctlErr := 0, error(nil)
	if err := conn.Control(func(fd uintptr) { bytes, ioctlErr = unix.IoctlGetInt(int(fd), unix.TIOCINQ) }); err != nil {
		return err
	}
	if ioctlErr != nil {
		return ioctlErr
	}
	_, err = io.CopyN(o.to, o.read, int64(bytes))
	return err
}
