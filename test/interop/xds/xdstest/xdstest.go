// Package xdstest runs Tarn's directory with mTLS for the clients of other projects.
package xdstest

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
)

// Directory is a running server.
type Directory struct {
	*server.Server
	Address string
	// Conn is a client connection to the server.
	Conn *grpc.ClientConn
	// NodeCerts is the directory with a client's certificate files.
	NodeCerts string
}

// Must ends the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Start runs a server on loopback. The returned context limits the test's duration.
func Start(t *testing.T) (context.Context, *Directory) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	dir, log := t.TempDir(), logrus.New()
	Must(t, certs.Create(dir, []string{"127.0.0.1"}))
	files, err := certs.Open(filepath.Join(dir, certs.HostDir), log)
	Must(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	d := &Directory{Server: server.New(log), Address: listener.Addr().String(), NodeCerts: filepath.Join(dir, certs.NodeDir)}
	d.Conn, err = grpc.NewClient(d.Address, grpc.WithTransportCredentials(credentials.NewTLS(files.Client(d.Address))))
	Must(t, err)
	done := make(chan error)
	go func() { done <- d.Serve(ctx, listener, files.Server()) }()
	t.Cleanup(func() {
		Must(t, d.Conn.Close())
		Must(t, <-done)
		Must(t, files.Close())
	})
	return ctx, d
}

// Set publishes the resource tank.nfs.
func (d *Directory) Set(t *testing.T, state directory.State, addresses ...string) {
	t.Helper()
	Must(t, d.Publish([]directory.Report{{Key: directory.Key{Pool: "tank", Protocol: "nfs"}, State: state, Host: "nas", Addresses: addresses}}))
}
