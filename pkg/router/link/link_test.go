package link

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
)

func TestHostAcceptsOnlyRouters(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	must(certs.Create(dir, nil))
	open := func(role string) *certs.Source {
		files, err := certs.Open(filepath.Join(dir, role), quiet.Logger())
		must(err)
		t.Cleanup(func() { files.Close() })
		return files
	}
	const echo Method[string, string] = "echo"
	server := NewServer(open(certs.HostDir).RouterServer(), quiet.Logger())
	echo.Handle(server, func(_ context.Context, text string) (string, error) { return text, nil })
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	go server.Serve(listener)
	defer server.Stop()
	for role, want := range map[string]error{certs.RouterDir: nil, certs.NodeDir: fault.Unavailable, certs.HostDir: fault.Unavailable} {
		conn, err := Dial(listener.Addr().String(), open(role).Client("127.0.0.1"))
		must(err)
		if _, err := echo.Call(t.Context(), conn, role); !errors.Is(err, want) {
			t.Errorf("the %s certificate gives %v, want %v", role, err, want)
		}
		must(conn.Close())
	}
}
