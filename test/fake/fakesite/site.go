// Package fakesite provides storage hosts for a router. Their directories, listeners and certificates are real,
// and use loopback. The test supplies the services behind them.
package fakesite

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakeca"
)

// Site is a set of hosts.
type Site struct {
	// Config is the configuration of their router. Joined turns its Routing into the list of hosts.
	Config config.Config
	CA     *fakeca.CA

	t testing.TB
	// routerPorts maps the directory of each host to its port for routers.
	routerPorts map[string]uint16
	// names maps the directory of each host to its name.
	names map[string]string
}

// New returns a site without hosts.
func New(t testing.TB) *Site {
	s := &Site{Config: config.Default(), CA: fakeca.New(t), t: t, routerPorts: map[string]uint16{}, names: map[string]string{}}
	s.Config.Mode, s.Config.HostName, s.Config.StateDir = config.Router, "router", t.TempDir()
	return s
}

func (s *Site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// Certificate returns a new certificate of a role, such as certs.Router.
func (s *Site) Certificate(role string) *certs.Source { return s.CA.Source(role, role) }

// Joined returns Config with its list of hosts, and stores the router's certificate in the given state directory.
func (s *Site) Joined(stateDir string) config.Config {
	c := s.Config
	c.StateDir, c.Hosts = stateDir, s.hosts()
	s.Enroll(c, c.HostName)
	return c
}

// Enroll stores a new certificate in the state directory of a machine.
func (s *Site) Enroll(c config.Config, name string) {
	id, err := member.Open(c, &certs.Source{})
	s.must(err)
	key, leaf := s.CA.Machine(c.Role(), name)
	s.must(id.Install(key, machines.Grant{CA: s.CA.Certificate().Raw, Certificate: leaf}))
}

// RouterSettings returns the configuration file of a router that has joined by token. Its runDir is Config.StateDir.
func (s *Site) RouterSettings() string {
	c := s.Joined(s.Config.StateDir)
	shared := filepath.Join(c.StateDir, "shared.yaml")
	text, err := c.SharedTextFor(c.Mode, c.HostName)
	s.must(cmp.Or(err, atomicfile.Replace(shared, []byte(text), 0o600)))
	return fmt.Sprintf("mode: router\nstateDir: %q\nrunDir: %[1]q\nsharedSettings: %q\n", c.StateDir, shared)
}

func (s *Site) hosts() (list config.Hosts) {
	for _, p := range s.Config.Routing.Pools {
		for _, server := range p.Hosts {
			i := slices.IndexFunc(list, func(h config.Host) bool { return h.Directory() == server })
			if at := netip.MustParseAddrPort(server); i < 0 {
				i, list = len(list), append(list, config.Host{
					Name: cmp.Or(s.names[server], fmt.Sprint("host-", len(list))), Address: at.Addr().String(), DirectoryPort: at.Port(), RouterPort: cmp.Or(s.routerPorts[server], at.Port()),
				})
			}
			list[i].Pools = append(list[i].Pools, config.HostPool{Name: p.Name, Labels: maps.Clone(p.Labels), Zone: p.Zone, Cordoned: p.Cordoned})
		}
	}
	return list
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
	TLS                  *certs.Source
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
	h := &Host{TLS: s.Certificate(certs.Host), site: s, directory: server.New(log), forNodes: s.listen(), forRouters: s.listen()}
	h.Address, h.CallAddress = h.forNodes.Addr().String(), h.forRouters.Addr().String()
	s.names[h.Address], s.routerPorts[h.Address] = name, netip.MustParseAddrPort(h.CallAddress).Port()
	h.Calls = link.NewServer(h.TLS.RouterServer(), log, grpc.ChainUnaryInterceptor(csi.Interceptor(log, s.Config.OperationTimeout)))
	for _, pool := range pools {
		for _, protocol := range []string{volume.NFS, volume.ISCSI} {
			h.Reports = append(h.Reports, directory.Report{
				Key: directory.Key{Pool: pool, Protocol: protocol}, Host: name, Addresses: []string{h.Address},
				Identity: s.Config.Identity(config.Pool{}, nil), RouterPort: s.routerPorts[h.Address],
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
	t, tls := h.site.t, h.TLS.Server()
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
