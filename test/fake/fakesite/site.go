// Package fakesite provides storage hosts for a router. Their directories, listeners and certificates are real,
// and use loopback. The test supplies the services behind them.
package fakesite

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Site is a set of hosts.
type Site struct {
	// Config is the configuration of their router.
	Config config.Config
	// CertDir holds the files of `tarn cert`.
	CertDir string

	t testing.TB
}

// New returns a site without hosts.
func New(t testing.TB) *Site {
	s := &Site{Config: config.Default(), CertDir: t.TempDir(), t: t}
	s.must(certs.Create(s.CertDir, nil))
	s.Config.Mode, s.Config.Directory.CertDir = config.Router, filepath.Join(s.CertDir, certs.RouterDir)
	return s
}

func (s *Site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// Certificate opens the certificate of a role, such as certs.RouterDir.
func (s *Site) Certificate(role string) *certs.Source {
	files, err := certs.Open(filepath.Join(s.CertDir, role), quiet.Logger())
	s.must(err)
	s.t.Cleanup(func() { s.must(files.Close()) })
	return files
}

// Pool returns the router's settings of a pool, which it adds if necessary.
func (s *Site) Pool(name string) *config.RoutedPool {
	list := &s.Config.Routing.Pools
	if i := slices.IndexFunc(*list, func(p config.RoutedPool) bool { return p.Name == name }); i >= 0 {
		return &(*list)[i]
	}
	*list = append(*list, config.RoutedPool{Name: name})
	return &(*list)[len(*list)-1]
}

func (s *Site) listen() net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	return l
}

// Host is a storage host.
type Host struct {
	// Address is that of the directory, and CallAddress that of Calls.
	Address, CallAddress string
	Calls                *link.Server
	// Reports are published by Start and Announce.
	Reports []directory.Report
	// Stop is set by Start. It is idempotent.
	Stop func()

	site                 *Site
	directory            *server.Server
	forNodes, forRouters net.Listener
}

// NewHost adds a host to the given pools of the router. Register its services on Calls, and then call Start.
func (s *Site) NewHost(name string, pools ...string) *Host {
	log := quiet.Logger()
	h := &Host{site: s, directory: server.New(log), forNodes: s.listen(), forRouters: s.listen()}
	h.Address, h.CallAddress = h.forNodes.Addr().String(), h.forRouters.Addr().String()
	h.Calls = link.NewServer(s.Certificate(certs.HostDir).RouterServer(), log, grpc.ChainUnaryInterceptor(csi.Interceptor(log, s.Config.OperationTimeout)))
	for _, pool := range pools {
		for _, protocol := range []string{volume.NFS, volume.ISCSI} {
			h.Reports = append(h.Reports, directory.Report{
				Key: directory.Key{Pool: pool, Protocol: protocol}, Host: name, Addresses: []string{h.Address},
				Identity: s.Config.Identity(config.Pool{}, nil), RouterPort: h.forRouters.Addr().(*net.TCPAddr).AddrPort().Port(),
			})
		}
		routed := s.Pool(pool)
		routed.Hosts = append(routed.Hosts, h.Address)
	}
	return h
}

// Start announces a state, and serves until Stop or the end of the test.
func (h *Host) Start(state directory.State) {
	h.Announce(state)
	t, tls := h.site.t, h.site.Certificate(certs.HostDir).Server()
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	report := func(err error) {
		if ctx.Err() == nil {
			t.Errorf("a host has stopped by itself: %v", err)
		}
	}
	serving.Go(func() { report(h.directory.Serve(ctx, h.forNodes, tls)) })
	serving.Go(func() { report(h.Calls.Serve(h.forRouters)) })
	h.Stop = func() { cancel(); h.Calls.Stop(); serving.Wait() }
	t.Cleanup(h.Stop)
}

// Announce reports all pools of the host in one state.
func (h *Host) Announce(state directory.State) {
	reports := slices.Clone(h.Reports)
	for i := range reports {
		reports[i].State = state
	}
	h.site.must(h.directory.Publish(reports))
}
