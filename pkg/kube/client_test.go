package kube

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/tarn-csi/tarn/test/bubble"
)

// lossyConn discards its writes while isSilent is set.
type lossyConn struct {
	net.Conn
	isSilent *atomic.Bool
}

func (c lossyConn) Write(data []byte) (int, error) {
	if c.isSilent.Load() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

// inMemory returns the client of an HTTP/2 server that works with synctest's clock. isSilent affects the first connection.
func inMemory(t *testing.T, handler http.HandlerFunc) (c *Client, isSilent *atomic.Bool) {
	listener := bufconn.Listen(1 << 20)
	s := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}, EnableHTTP2: true}
	s.StartTLS()
	t.Cleanup(s.Close)
	dir := t.TempDir()
	accountVolume(t, dir, files(s, "token"))
	account, err := OpenAccount(dir, "127.0.0.1", "443")
	must(t, err)
	c, isSilent = NewClient(account, "test"), new(atomic.Bool)
	t.Cleanup(c.Close)
	transport, err := c.currentTransport()
	must(t, err)
	var dials atomic.Int32
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := listener.DialContext(ctx)
		if err == nil && dials.Add(1) == 1 {
			conn = lossyConn{conn, isSilent}
		}
		return conn, err
	}
	return c, isSilent
}

func TestASilentConnectionIsReplaced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, isSilent := inMemory(t, func(http.ResponseWriter, *http.Request) {})
		must(t, c.Get(t.Context(), "/", nil))
		isSilent.Store(true)
		for start := time.Now(); c.Get(t.Context(), "/", nil) != nil; {
			if time.Since(start) > 35*time.Second {
				t.Fatal("the requests still fail")
			}
		}
	})
}

func TestOnlyAReadIsRepeatedAfterItsConnectionIsLost(t *testing.T) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		bubble.Test(t, func(t *testing.T) {
			c, isSilent := inMemory(t, func(http.ResponseWriter, *http.Request) {})
			must(t, c.Get(t.Context(), "/", nil))
			isSilent.Store(true)
			<-time.After(25 * time.Second) // the ping expires during the request
			if err := c.do(t.Context(), method, "/", "", nil, nil); (err == nil) != (method == http.MethodGet) {
				t.Errorf("%s gives %v", method, err)
			}
		})
	}
}

func TestAThrottledRequestIsRepeated(t *testing.T) {
	for _, c := range []struct {
		status            int
		retryAfter        string
		failures          int32
		want, wantSeconds int
	}{
		{429, "7", 2, 0, 14},
		{429, "", 1, 0, 1},
		{429, "0", 1, 0, 0},
		{503, "2", 1, 0, 2},
		{503, "", 1, 503, 0},
		{403, "1", 1, 403, 0},
		{429, "1", 99, 429, 10},
		{429, "25", 99, 429, 50}, // a third pause would pass the deadline
		{429, "3600", 1, 429, 0},
	} {
		bubble.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			api, _ := inMemory(t, func(w http.ResponseWriter, r *http.Request) {
				if body, err := io.ReadAll(r.Body); string(body) != "12" {
					t.Errorf("the body is %q, %v", body, err)
				}
				if calls.Add(1) <= c.failures {
					w.Header().Set("Retry-After", c.retryAfter)
					w.WriteHeader(c.status)
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			start := time.Now()
			err := api.Create(ctx, "/", 12, nil)
			if took := time.Since(start); StatusCode(err) != c.want || (err == nil) != (c.want == 0) || int(took.Seconds()) != c.wantSeconds {
				t.Errorf("%+v gives %v after %s", c, err, took)
			}
		})
	}
}
