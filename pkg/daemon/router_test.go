package daemon

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/store"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestARemovedRouterGivesWay(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, c := t.TempDir(), config.Default()
	must(c.Parse("tarn.yaml", "mode: router\nhostName: r\nhosts: [{name: a, address: 127.0.0.1, routerPort: 1, directoryPort: 2, pools: [{name: tank}]}]"))
	c.Endpoint, c.StateDir, c.RunDir = dir+"/s", dir+"/state", dir+"/run"
	must(c.Complete())
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, c, quiet.Logger()) }()
	defer func() { stop(); must(<-ended) }()
	probe, err := grpc.NewClient("unix://"+dir+"/s", grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(err)
	defer probe.Close()
	answers := func(isReady bool) func() bool {
		return func() bool {
			r, err := csi.NewIdentityClient(probe).Probe(ctx, &csi.ProbeRequest{})
			return err == nil && r.GetReady().GetValue() == isReady
		}
	}
	poll.Until(t, "the router is ready", answers(true))
	sidecar, err := net.Dial("unix", dir+"/s")
	must(err)
	defer sidecar.Close()
	_, err = io.WriteString(sidecar, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00") // the preface, without which the server times out
	must(err)
	dropped := make(chan error, 1)
	go func() { _, err := io.Copy(io.Discard, sidecar); dropped <- err }()

	id, err := member.Open(config.Config{StateDir: t.TempDir()}, &certs.Source{})
	must(err)
	other := authority.New(authority.Config{Role: certs.Router, Name: "q", Identity: id, CA: store.File(machines.AuthorityFile(c)), Log: quiet.Logger()})
	poll.Until(t, "the name is removed", func() bool {
		_, err := other.Remove(ctx, authority.Target{Name: "r", Force: true})
		return errors.Is(err, certs.ErrNoCertificate) // the last step needs a running service
	})
	poll.Until(t, "the sidecar is disconnected", func() bool { return len(dropped) > 0 })
	poll.Until(t, "the router is not ready", answers(false))
	must(other.Allow(ctx, "r"))
	poll.Until(t, "the router is ready again", answers(true))
}
