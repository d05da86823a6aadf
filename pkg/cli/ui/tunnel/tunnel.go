// Package tunnel carries requests for pages over one stream, from `kubectl tarn ui` to `tarn ui`. It is not HTTP: no
// method or header crosses it, so a browser can only read, and a pod cannot set a cookie or a policy.
//
// Each message is a line of JSON. The two ends can be different versions of Tarn, so the only allowed change is a new
// optional field. The package also builds for macOS and Windows.
package tunnel

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
)

// maxMessageBytes limits the memory that the other end can claim with one message.
const maxMessageBytes = 16 << 20

// Page is the answer to a request. Status is an HTTP status code.
type Page struct {
	Status int    `json:"status"`
	Body   []byte `json:"body"`
}

// message is a request, its cancellation or its answer. All three have the same ID.
type message struct {
	ID     uint64 `json:"id"`
	Target string `json:"target,omitempty"`
	Cancel bool   `json:"cancel,omitempty"`
	Page   Page   `json:"page,omitzero"`
}

// readMessages returns io.EOF at the end of the stream.
func readMessages(from io.Reader, handle func(message)) error {
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, maxMessageBytes)
	for lines.Scan() {
		var m message
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil {
			return fmt.Errorf("cannot parse a message: %w", err)
		}
		handle(m)
	}
	if err := lines.Err(); err != nil {
		return err
	}
	return io.EOF
}

// outbox lets a sender give up while the stream is blocked.
type outbox chan message

func (o outbox) send(ctx context.Context, m message) (isSent bool) {
	select {
	case o <- m:
		return true
	case <-ctx.Done():
		return false
	}
}

func (o outbox) writeAll(ctx context.Context, to io.Writer) error {
	for encoder := json.NewEncoder(to); ; {
		select {
		case m := <-o:
			if err := encoder.Encode(m); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
