package podexec

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// Serve runs program once, with the arguments that the client sends. It interrupts the program when ctx ends,
// on the client's request, and when the connection is lost. An empty input is a probe, and gets only the greeting.
func Serve(ctx context.Context, r io.Reader, w io.Writer, program string) error {
	if _, err := io.WriteString(w, Greeting); err != nil {
		return err
	}
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	p := newPeer(r, w, interrupt)
	defer p.fail(nil)
	context.AfterFunc(p.alive, interrupt)
	f, err := p.receive()
	if errors.Is(context.Cause(p.alive), io.EOF) {
		return nil
	}
	if err != nil {
		return err
	}
	var request Request
	if f.kind != kindRequest || json.Unmarshal(f.payload, &request) != nil {
		return errors.New("the input is not a request: run this command through `kubectl tarn`")
	}
	status, err := runChild(ctx, p, program, request)
	if err != nil {
		p.send(kindStderr, fmt.Appendln(nil, "tarn: cannot run the command:", err))
		status = 1
	}
	p.send(kindExit, []byte{byte(status)})
	// A container runtime can drop the last output of a process that has exited, so the client closes first.
	<-p.alive.Done()
	return nil
}

func runChild(ctx context.Context, p *peer, program string, request Request) (int, error) {
	console, err := json.Marshal(request.Console)
	if err != nil {
		return 0, err
	}
	child := exec.CommandContext(ctx, program, request.Args...) //nolint:forbidigo // pkg/base/run needs Linux, and has no interactive input
	child.Env = append(os.Environ(), consoleVariable+"="+string(console), "TERM="+request.Console.Term)
	child.Cancel, child.WaitDelay = func() error { return child.Process.Signal(os.Interrupt) }, stopTimeout
	stdin, inErr := child.StdinPipe()
	stdout, outErr := child.StdoutPipe()
	outputs := map[kind]io.Reader{kindStdout: stdout}
	if request.Console.Out != nil && request.Console.Err != nil {
		child.Stderr = child.Stdout // one pipe keeps a question behind the table that it refers to
	} else {
		outputs[kindStderr], err = child.StderrPipe()
	}
	if err := errors.Join(inErr, outErr, err); err != nil {
		return 0, err
	}
	if err := child.Start(); err != nil {
		return 0, err
	}
	go feedChild(p, stdin)
	outErr = sendOutputs(ctx, p, outputs)
	if err := child.Wait(); child.ProcessState == nil {
		return 0, err
	}
	if status, ok := child.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal()), outErr
	}
	return child.ProcessState.ExitCode(), outErr
}

// feedChild closes stdin only at the client's EOF, so that a truncated input never looks complete.
// A failed write or close means that the child needs no more input.
func feedChild(p *peer, stdin io.WriteCloser) {
	for f, err := p.receive(); err == nil; f, err = p.receive() {
		switch f.kind {
		case kindStdin:
			_, _ = stdin.Write(f.payload)
		case kindEOF:
			_ = stdin.Close()
		}
	}
}

// sendOutputs returns when all outputs have ended, or when the time for an interrupted child is over.
func sendOutputs(ctx context.Context, p *peer, outputs map[kind]io.Reader) (err error) {
	done, overdue := make(chan error, len(outputs)), make(chan struct{})
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopTimeout+heartbeatInterval, func() { close(overdue) }) })()
	for k, r := range outputs {
		go func() {
			sendErr := p.sendAll(k, r)
			_, drainErr := io.Copy(io.Discard, r) // a full pipe would block the child's cleanup
			done <- errors.Join(sendErr, drainErr)
		}()
	}
	for range outputs {
		select {
		case failure := <-done:
			err = errors.Join(err, failure)
		case <-overdue:
			return errors.New("its output did not end after the interrupt")
		}
	}
	return err
}
