// Package xds tests the directory with the xDS clients of other projects.
package xds

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/xds"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/test/interop/xds/xdstest"
	"github.com/tarn-csi/tarn/test/poll"
)

const target = "xds:///tank.nfs"

var must = xdstest.Must

func bootstrap(d *xdstest.Directory) string {
	return fmt.Sprintf(`{
		"node": {"id": "client", "locality": {}},
		"xds_servers": [{
			"server_uri": %q,
			"server_features": ["xds_v3"],
			"channel_creds": [{"type": "tls", "config": {"ca_certificate_file": %q, "certificate_file": %q, "private_key_file": %q}}]
		}]
	}`, d.Address, d.NodeCerts+"/ca.crt", d.NodeCerts+"/tls.crt", d.NodeCerts+"/tls.key")
}

// startBackend runs a gRPC server that answers every call with its own address, and returns that address.
func startBackend(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	backend := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := stream.RecvMsg(&emptypb.Empty{}); err != nil {
			return err
		}
		return stream.SendMsg(wrapperspb.String(listener.Addr().String()))
	}))
	done := make(chan error)
	go func() { done <- backend.Serve(listener) }()
	t.Cleanup(func() {
		backend.Stop()
		must(t, <-done)
	})
	return listener.Addr().String()
}

// move takes a pool through a move. The function call returns the address of the backend that answered, or "failed" and the cause.
func move(ctx context.Context, t *testing.T, d *xdstest.Directory, call func() string) {
	step := func(want string, state directory.State, addresses ...string) {
		t.Helper()
		d.Set(t, state, addresses...)
		must(t, poll.Wait(ctx, "the client to follow", func() error {
			if got := call(); !strings.HasPrefix(got, want) {
				return fmt.Errorf("%s: got %q, want %q", state, got, want)
			}
			return nil
		}))
		must(t, d.WaitAcked(ctx, "tank"))
	}
	first, second := startBackend(t), startBackend(t)
	step(first, directory.Online, first)
	step("failed", directory.Draining, first)
	step("failed", directory.Exported)
	step(second, directory.Degraded, second)
	if got := d.Subscribers(); len(got) != 1 || !got[0].LastNACK.IsZero() {
		t.Errorf("got %+v, want one subscriber without a NACK", got)
	}
}

func TestGRPCGoFollowsAMove(t *testing.T) {
	ctx, d := xdstest.Start(t)
	resolver, err := xds.NewXDSResolverWithConfigForTesting([]byte(bootstrap(d)))
	must(t, err)
	conn, err := grpc.NewClient(target, grpc.WithResolvers(resolver), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	defer func() { must(t, conn.Close()) }()
	move(ctx, t, d, func() string {
		var address wrapperspb.StringValue
		if err := conn.Invoke(ctx, "/test.Backend/Address", &emptypb.Empty{}, &address); err != nil {
			return "failed: " + err.Error()
		}
		return address.GetValue()
	})
}

func TestGRPCJSFollowsAMove(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("js")))
	install := exec.CommandContext(t.Context(), "npm", "ci", "--engine-strict", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline")
	install.Dir = dir
	if output, err := install.CombinedOutput(); err != nil {
		t.Fatalf("cannot install the client with npm: %v\n%s", err, output)
	}

	ctx, d := xdstest.Start(t)
	node := exec.CommandContext(ctx, "node", "client.js", target)
	node.Dir, node.Stderr, node.Env = dir, t.Output(), []string{"GRPC_XDS_BOOTSTRAP_CONFIG=" + bootstrap(d)}
	input, err := node.StdinPipe()
	must(t, err)
	output, err := node.StdoutPipe()
	must(t, err)
	must(t, node.Start())
	defer func() {
		must(t, input.Close())
		must(t, node.Wait())
	}()
	lines := bufio.NewReader(output)
	move(ctx, t, d, func() string {
		_, err := fmt.Fprintln(input)
		must(t, err)
		line, err := lines.ReadString('\n')
		must(t, err)
		return line
	})
}
