package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// ErrNotRunning means that no daemon listens on the socket. The call has had no effect.
var ErrNotRunning = errors.New("the daemon is not running")

// ErrNotOffered means that the daemon lacks the method. The call has had no effect.
var ErrNotOffered = errors.New("the running daemon does not offer")

// Transport sends the JSON of a request to a daemon, and returns the response.
type Transport func(ctx context.Context, method string, request []byte) (io.ReadCloser, error)

// Socket returns the transport to the daemon that listens on a unix socket.
func Socket(path string) Transport {
	return func(ctx context.Context, method string, request []byte) (io.ReadCloser, error) {
		response, err := post(ctx, path, method, request)
		if err != nil {
			return nil, err
		}
		if response.StatusCode != http.StatusOK {
			defer response.Body.Close() //nolint:errcheck // the body is not read
			return nil, fault.New(fault.Precondition, "%w %s (%s): restart the daemon with this version and configuration", ErrNotOffered, method, response.Status)
		}
		return response.Body, nil
	}
}

// Call runs the method in the daemon that listens on the socket. It calls report, unless that is
// nil, with each progress report. If the handler fails, Call returns an error with the same text
// and the same fault kind.
func (m Method[Request, Report, Result]) Call(ctx context.Context, socket string, request Request, report func(Report)) (Result, error) {
	return m.CallOver(ctx, Socket(socket), request, report)
}

// CallOver is like Call for any transport.
func (m Method[Request, Report, Result]) CallOver(ctx context.Context, send Transport, request Request, report func(Report)) (result Result, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return result, err
	}
	response, err := send(ctx, string(m), body)
	if err != nil {
		return result, err
	}
	defer response.Close() //nolint:errcheck // the response is only read
	for decoder := json.NewDecoder(response); ; {
		var v message[Report, Result]
		switch err := decoder.Decode(&v); {
		case err != nil:
			return result, interrupted(ctx, err)
		case v.Error != nil:
			return result, v.Error.decode()
		case v.Last:
			return v.Result, nil
		case report != nil:
			report(v.Report)
		}
	}
}

func post(ctx context.Context, socket, method string, body []byte) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost/"+method, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	response, err := transport.RoundTrip(r)
	switch {
	case err == nil:
		return response, nil
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return nil, fault.New(fault.Unavailable, "%w: nothing listens on %s: start `tarn serve`, or run this command as root with the daemon's configuration", ErrNotRunning, socket)
	case errors.Is(err, fs.ErrPermission):
		return nil, fault.New(fault.Precondition, "cannot call the daemon: %w: run this command as root", err)
	}
	return nil, interrupted(ctx, err)
}

// interrupted explains why a call ended without a result.
func interrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("the daemon has not finished: %w", ctx.Err())
	}
	return fault.New(fault.Unavailable, "the connection to the daemon failed: %w: check the daemon's log, then repeat the command", err)
}
