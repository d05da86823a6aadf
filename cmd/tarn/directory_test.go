package main

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/test/fake/fakesite"
)

func TestDirectoryWatchPrintsEachChange(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	site := fakesite.New(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := server.New(quiet.Logger())
	output, w := io.Pipe()
	root := rootCommand()
	root.SetOut(w)
	site.Pool("tank").Hosts = []string{l.Addr().String()}
	file := filepath.Join(t.TempDir(), "tarn.yaml")
	check(os.WriteFile(file, []byte(site.RouterSettings()), 0o600))
	root.SetArgs([]string{"directory", "--watch", "--json", "--config", file})
	var work errgroup.Group
	work.Go(func() error { return s.Serve(ctx, l, site.Certificate(certs.Host).Server()) })
	work.Go(func() error { return w.CloseWithError(root.ExecuteContext(ctx)) })

	lines := json.NewDecoder(output)
	for _, state := range []directory.State{directory.Restoring, directory.Online} {
		check(s.Publish([]directory.Report{{Key: directory.Key{Pool: "tank", Protocol: "nfs"}, State: state, Addresses: []string{"127.0.0.1:2049"}}}))
		var o directory.Overview
		for len(o.Servers) == 0 || len(o.Servers[0].Reports) == 0 {
			check(lines.Decode(&o))
		}
		if got := o.Servers[0].Reports[0].State; got != state {
			t.Errorf("the state is %s, want %s", got, state)
		}
	}
	cancel()
	_, err = io.ReadAll(output)
	check(err)
	check(work.Wait())
}
