package peer

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
)

const drain Method[int, int64] = "drain"

// connect starts a server that accepts calls from one address.
func connect(t *testing.T, accepted string) Client {
	s := &Server{Hosts: []netip.Addr{netip.MustParseAddr(accepted)}, Log: quiet.Logger()}
	drain.Handle(s, func(_ context.Context, c Call[int]) (int64, error) { return io.Copy(io.Discard, c.Data) })
	server := httptest.NewUnstartedServer(&s.mux)
	server.EnableHTTP2 = true
	server.Config.Protocols, server.Config.HTTP2 = settings()
	server.StartTLS()
	t.Cleanup(server.Close)
	return Client{Address: server.Listener.Addr().String(), TLS: server.Client().Transport.(*http.Transport).TLSClientConfig, Dial: new(net.Dialer).DialContext}
}

// probe is empty data. It records the size of the buffer that reads it, which limits the size of a frame.
type probe struct{ bufferBytes atomic.Int64 }

func (p *probe) Read(buffer []byte) (int, error) {
	p.bufferBytes.Store(int64(len(buffer)))
	return 0, io.EOF
}

func TestDataIsSentInLargeFrames(t *testing.T) {
	c := connect(t, "127.0.0.1")
	for range 10 { // the server's settings can arrive early by chance
		var data probe
		if _, err := drain.Call(t.Context(), c, 0, &data); err != nil || data.bufferBytes.Load() < 256<<10 {
			t.Fatalf("a frame has at most %d bytes: %v", data.bufferBytes.Load(), err)
		}
	}
}

func TestARefusalArrivesBeforeTheDataIsSent(t *testing.T) {
	var data probe
	_, err := drain.Call(t.Context(), connect(t, "192.0.2.1"), 0, &data)
	if !strings.Contains(fmt.Sprint(err), "no calls from 127.0.0.1") || data.bufferBytes.Load() > 0 {
		t.Errorf("got %v after a read of %d bytes", err, data.bufferBytes.Load())
	}
}
