package podexec

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// greetingTimeout leaves the user time to log in to the cluster.
const greetingTimeout = 5 * time.Minute

// Request describes a command.
type Request struct {
	// Args omits the name of the program.
	Args    []string `json:"args"`
	Console Console  `json:"console"`
}

// Streams holds the standard streams of a command. A nil In is an empty input.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// Call runs a command on the server behind r and w, and returns its exit status. When ctx ends, Call
// interrupts the command and still waits for the status. The caller must close r and w afterwards.
func Call(ctx context.Context, r io.Reader, w io.Writer, request Request, s Streams) (int, error) {
	payload, err := json.Marshal(request)
	if err != nil {
		return 0, err
	}
	if err := errors.Join(awaitGreeting(ctx, r), ctx.Err()); err != nil {
		return 0, err
	}
	p := newPeer(r, w, func() {})
	defer p.fail(nil)
	p.send(kindRequest, payload)
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(stopTimeout+2*heartbeatInterval, func() { p.fail(errors.New("the interrupted command did not end")) })
		p.post(frame{kind: kindInterrupt})
	})()
	go sendInput(p, s.In)
	for {
		f, err := p.receive()
		switch {
		case err != nil:
		case f.kind == kindStdout:
			_, err = s.Out.Write(f.payload)
		case f.kind == kindStderr:
			_, err = s.Err.Write(f.payload)
		case f.kind == kindExit && len(f.payload) == 1:
			return int(f.payload[0]), nil
		default:
			err = fmt.Errorf("the pod has sent an invalid frame of kind %q", f.kind)
		}
		if err != nil {
			return 0, err
		}
	}
}

func sendInput(p *peer, in io.Reader) {
	if in != nil {
		if err := p.sendAll(kindStdin, in); err != nil {
			p.fail(fmt.Errorf("cannot read the input: %w", err))
			return
		}
	}
	p.send(kindEOF, nil)
}

func awaitGreeting(ctx context.Context, r io.Reader) error {
	ctx, cancel := context.WithTimeout(ctx, greetingTimeout)
	defer cancel()
	text, done := make([]byte, len(Greeting)), make(chan error, 1)
	go func() {
		_, err := io.ReadFull(r, text)
		done <- err
	}()
	select {
	case <-ctx.Done():
		return fmt.Errorf("cannot connect to the pod: %w", ctx.Err())
	case err := <-done:
		if err != nil {
			return fmt.Errorf("cannot connect to the pod: %w", err)
		}
	}
	if string(text) != Greeting {
		return fmt.Errorf("the pod's greeting is %q instead of %q: install the plugin of Tarn's version", text, Greeting)
	}
	return nil
}
