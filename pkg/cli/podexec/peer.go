package podexec

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	// window is the number of frames that a peer may send before the other peer has consumed any.
	// The receiver can store them all, so a slow consumer never blocks heartbeats or an interrupt.
	window     = 64
	chunkBytes = 32 << 10

	heartbeatInterval = 5 * time.Second
	silenceTimeout    = 30 * time.Second
	// stopTimeout is the time that an interrupted command has to clean up.
	stopTimeout = 30 * time.Second
)

// ErrLost means that the connection ended without an exit status, so the command's result is unknown.
var ErrLost = errors.New("the connection to the pod was lost")

// peer is one end of a connection. Its goroutines end after a call of fail, once the streams are closed.
type peer struct {
	alive    context.Context
	fail     context.CancelCauseFunc
	incoming chan frame
	outgoing chan []byte
	inFlight chan struct{}
}

func newPeer(r io.Reader, w io.Writer, interrupt func()) *peer {
	p := &peer{incoming: make(chan frame, window), outgoing: make(chan []byte, 2*window+1), inFlight: make(chan struct{}, window)}
	p.alive, p.fail = context.WithCancelCause(context.Background())
	go func() { p.fail(p.read(r, interrupt)) }()
	go p.write(w)
	return p
}

func (p *peer) lost() error { return fmt.Errorf("%w: %v", ErrLost, context.Cause(p.alive)) }

func (p *peer) read(r io.Reader, interrupt func()) error {
	watchdog := time.AfterFunc(silenceTimeout, func() { p.fail(fmt.Errorf("no heartbeat for %s", silenceTimeout)) })
	defer watchdog.Stop()
	for {
		f, err := readFrame(r)
		if err != nil {
			return err
		}
		watchdog.Reset(silenceTimeout)
		switch f.kind {
		case kindInterrupt:
			interrupt()
		case kindCredit:
			select {
			case <-p.inFlight:
			default:
				return errors.New("the peer has acknowledged a frame that was not sent")
			}
		case kindRequest, kindStdin, kindStdout, kindStderr, kindEOF, kindExit:
			select {
			case p.incoming <- f:
			default:
				return errors.New("the peer has exceeded its window")
			}
		}
	}
}

func (p *peer) write(w io.Writer) {
	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()
	for {
		var data []byte
		select {
		case <-p.alive.Done():
			return
		case data = <-p.outgoing:
		case <-heartbeat.C:
			data = frame{kind: kindHeartbeat}.encode()
		}
		if _, err := w.Write(data); err != nil {
			// The other direction may still hold the exit status, so the reader gets time to finish.
			time.AfterFunc(heartbeatInterval, func() { p.fail(err) })
			return
		}
	}
}

// post queues a frame that needs no credit. Like send, it drops the frame after a failure, which receive reports.
func (p *peer) post(f frame) {
	select {
	case p.outgoing <- f.encode():
	case <-p.alive.Done():
	}
}

// send waits for room in the window, and queues a frame.
func (p *peer) send(k kind, payload []byte) {
	select {
	case p.inFlight <- struct{}{}:
		p.post(frame{k, payload})
	case <-p.alive.Done():
	}
}

// sendAll sends the content of r, until it ends or the connection fails. It returns only errors of r.
func (p *peer) sendAll(k kind, r io.Reader) error {
	chunk := make([]byte, chunkBytes)
	for p.alive.Err() == nil {
		n, err := r.Read(chunk)
		if n > 0 {
			p.send(k, chunk[:n])
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// receive returns the next frame. It reports a failure only after all frames that arrived before it.
func (p *peer) receive() (frame, error) {
	select {
	case f := <-p.incoming:
		p.post(frame{kind: kindCredit})
		return f, nil
	case <-p.alive.Done():
		if len(p.incoming) > 0 {
			return <-p.incoming, nil
		}
		return frame{}, p.lost()
	}
}
