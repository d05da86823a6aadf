package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
)

// ErrSilent means that no machine answers at an address. A machine that refuses the connection is not silent.
var ErrSilent = errors.New("the host does not answer")

var errDistrusted = errors.New("closed the connection")

// Client calls one host.
type Client struct {
	Address string
	TLS     *tls.Config
	// Dial opens a TCP connection.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Call sends a request and then the data, which can be nil. Each call has its own connection, so that
// streams use several processors and never wait for each other.
func (m Method[Request, Result]) Call(ctx context.Context, c Client, request Request, data io.Reader) (Result, error) {
	var answer response[Result]
	err := c.post(ctx, string(m), request, data, &answer)
	if err == nil && answer.Error != "" {
		err = errors.New(terminal.EscapeLine(answer.Error))
	}
	if err != nil {
		err = fmt.Errorf("host %s: %w", c.Address, err)
	}
	return answer.Result, err
}

func (c Client) post(ctx context.Context, method string, request any, data io.Reader, answer any) error {
	message, err := json.Marshal(request)
	if err != nil {
		return err
	}
	var body io.Reader = bytes.NewReader(message)
	if data != nil {
		body = io.MultiReader(body, data)
	}
	// Closing the response waits for a running Read of the data, unless the context has ended.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+c.Address+"/"+method, body)
	if err != nil {
		return err
	}
	r.Header.Set(digestHeader, digest(message))
	transport := &http.Transport{TLSClientConfig: c.recheckedTLS(ctx, cancel), TLSHandshakeTimeout: handshakeTimeout, DialContext: c.dial, DisableKeepAlives: true}
	transport.Protocols, transport.HTTP2 = settings()
	if data != nil {
		// Wait for the server's settings. net/http chooses the frame size when the body begins, and the
		// default of 16 KiB costs about a third of the throughput.
		r.Header.Set("Expect", "100-continue")
		transport.ExpectContinueTimeout = handshakeTimeout
	}
	response, err := transport.RoundTrip(r)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errDistrusted) {
		return cause
	}
	if errors.Is(err, ErrSilent) || err != nil && ctx.Err() != nil {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: check that Tarn runs there, and that `tarn machines list` shows both hosts as joined", err)
	}
	defer func() {
		cancel(nil)
		_ = response.Body.Close() // it was only read
	}()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("it does not offer %s (%s): use the same version of Tarn on both hosts", method, response.Status)
	}
	return json.NewDecoder(io.LimitReader(response.Body, maxMessageBytes)).Decode(answer)
}

// recheckedTLS returns a configuration that cancels a call once its host is no longer trusted, because a stream can take hours.
func (c Client) recheckedTLS(ctx context.Context, cancel context.CancelCauseFunc) *tls.Config {
	config := c.TLS.Clone()
	if config == nil || config.VerifyConnection == nil {
		return config
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		go func() {
			if err := certs.Recheck(ctx, func() error { return c.TLS.VerifyConnection(state) }); err != nil {
				cancel(fmt.Errorf("%w: %w", errDistrusted, err))
			}
		}()
		return c.TLS.VerifyConnection(state)
	}
	return config
}

func (c Client) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := c.Dial(ctx, network, address)
	if os.IsTimeout(err) || errors.Is(err, unix.EHOSTUNREACH) || errors.Is(err, unix.ENETUNREACH) {
		err = fmt.Errorf("%w: %w", ErrSilent, err)
	}
	return conn, err
}
