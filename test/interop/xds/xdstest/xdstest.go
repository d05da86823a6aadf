// Package xdstest runs Tarn's directory with mTLS for the clients of other projects.
package xdstest

import (
	"context"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/test/fake/fakeca"
)

// Directory is a running server.
type Directory struct {
	*server.Server
	Address string
	// Conn is a client connection to the server.
	Conn *grpc.ClientConn
	// NodeCerts is the directory with a client's certificate source.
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
	ca, log := fakeca.New(t), logrus.New()
	source := ca.Source(certs.Host, "nas")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	d := &Directory{Server: server.New(log), Address: listener.Addr().String(), NodeCerts: writeNodeCerts(t, ca)}
	d.Conn, err = grpc.NewClient(d.Address, grpc.WithTransportCredentials(credentials.NewTLS(source.Client(d.Address))))
	Must(t, err)
	done := make(chan error)
	go func() { done <- d.Serve(ctx, listener, source.Server()) }()
	t.Cleanup(func() {
		Must(t, d.Conn.Close())
		Must(t, <-done)
	})
	return ctx, d
}

// writeNodeCerts returns a directory with the certificate of the node "client", in PEM format.
func writeNodeCerts(t *testing.T, ca *fakeca.CA) string {
	dir := t.TempDir()
	key, leaf := ca.Machine(certs.Node, "client")
	for name, block := range map[string]*pem.Block{
		"ca.crt": {Type: "CERTIFICATE", Bytes: ca.Certificate().Raw}, "tls.crt": {Type: "CERTIFICATE", Bytes: leaf}, "tls.key": {Type: "PRIVATE KEY", Bytes: key.Private},
	} {
		Must(t, os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600))
	}
	return dir
}

// Set publishes the resource tank.nfs.
func (d *Directory) Set(t *testing.T, state directory.State, addresses ...string) {
	t.Helper()
	Must(t, d.Publish([]directory.Report{{Key: directory.Key{Pool: "tank", Protocol: "nfs"}, State: state, Host: "nas", Addresses: addresses}}))
}
