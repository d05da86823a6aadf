package daemon

import (
	"context"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/test/fake/fakeca"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestNodeSubscribesAndRemembers(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	log := quiet.Logger()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	c := config.Default()
	c.Mode, c.NodeName, c.StateDir, c.Protocols = config.Node, "w", t.TempDir(), []string{"iscsi"}
	c.Directory.Servers = []string{l.Addr().String()}
	c.PortalHints = []string{"127.0.0.1"}
	check(c.Complete())
	ca := fakeca.New(t)

	key := directory.Key{Pool: "tank", Protocol: "iscsi"}
	host := server.New(log)
	check(host.Publish([]directory.Report{{Key: key, State: directory.Online, Host: "b", Addresses: []string{"127.0.0.2:3260"}}}))
	for _, status := range []directory.Status{directory.Located, directory.Unknown} {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		var work errgroup.Group
		if status == directory.Located {
			work.Go(func() error { return host.Serve(ctx, l, ca.Source(certs.Host, "b").Server()) })
		}
		n, pools, err := newNode(c, keys{}, run.New(log), nil, log)
		check(err)
		mon := newMonitor(c, log)
		pools.start(ctx, &work, n, ca.Source(certs.Node, "w"), mon)
		poll.Until(t, "the status of the pool", func() bool { return mon.sources.Locations()[key].Status == status })
		got, err := pools.table.Locate(ctx, "tank", "iscsi", []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:3260")})
		if err != nil || got[0].String() != "127.0.0.2:3260" || n.ID() != "w@127.0.0.1" {
			t.Errorf("%s: node %s uses %v, %v", status, n.ID(), got, err)
		}
		stop()
		check(work.Wait())
	}
}

// Without a directory, a stage would wait forever for the first answer.
func TestNodeWithoutServersKeepsOnlyItsOldLocations(t *testing.T) {
	log, _ := logtest.NewNullLogger()
	c, n := config.Default(), node.Config{Log: log}
	c.StateDir = t.TempDir()
	if newFollowing(c, &n) != nil {
		t.Error("a node that never had a directory follows pools")
	}
	if err := os.WriteFile(c.StateDir+"/locations.json", []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if f := newFollowing(c, &n); f == nil || n.Directory != nil {
		t.Errorf("got %v and the directory %v", f, n.Directory)
	}
	c.Directory.Servers = []string{"192.0.2.10:9806"}
	if f := newFollowing(c, &n); n.Directory != f.table {
		t.Errorf("a node with servers has the directory %v", n.Directory)
	}
}
