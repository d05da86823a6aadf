package peer

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/test/bubble"
	"github.com/tarn-csi/tarn/test/fake/fakeca"
)

func TestAReplacedCAEndsOpenConnections(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		source := fakeca.New(t).Source(certs.Host, "a")

		s, listener := &Server{TLS: source.HostServer(), Log: quiet.Logger()}, bufconn.Listen(1<<20)
		s.mux.HandleFunc("/", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		served, called := make(chan error, 1), make(chan error, 1)
		go func() { served <- s.Serve(t.Context(), listener) }()
		t.Cleanup(func() { must(<-served) })
		go func() {
			dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
			_, err := drain.Call(t.Context(), Client{Address: "127.0.0.1:1", TLS: source.Client("127.0.0.1"), Dial: dial}, 0, nil)
			called <- err
		}()
		select {
		case err := <-called:
			t.Fatalf("a trusted call ends with %v", err)
		case <-time.After(5*time.Minute + time.Second):
		}
		fakeca.New(t).Equip(source, certs.Host, "a")
		select {
		case <-called:
		case <-time.After(time.Minute):
			t.Error("the old certificate is still connected")
		}
	})
}
