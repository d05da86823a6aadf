package subscriber

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"
	"google.golang.org/grpc/test/bufconn"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/test/bubble"
	"github.com/tarn-csi/tarn/test/fake/fakeca"
)

var tank = directory.Key{Pool: "tank", Protocol: "nfs"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a node and the hosts a and b, on a network in memory.
type site struct {
	Options
	t         *testing.T
	logs      *logtest.Hook
	serverTLS *tls.Config
	hosts     sync.Map
	last      directory.Locations
	applied   chan directory.Location
}

func inSite(t *testing.T, test func(*testing.T, *site)) {
	bubble.Test(t, func(t *testing.T) {
		log, logs := logtest.NewNullLogger()
		s := &site{t: t, logs: logs, applied: make(chan directory.Location, 100)}
		s.Options = Options{Servers: []string{"a:1", "b:1"}, Node: "n1", Log: log, dial: s.dialHost}
		test(t, s)
	})
}

func (s *site) dialHost(ctx context.Context, _, address string) (net.Conn, error) {
	h, found := s.hosts.Load(address)
	if !found {
		return nil, errors.New("connection refused")
	}
	conn, err := h.(*host).listener.DialContext(ctx)
	return cable{conn, &h.(*host).unplugged}, err
}

// cable is a connection that loses all that the host sends while the host is unplugged.
type cable struct {
	net.Conn
	unplugged *atomic.Bool
}

func (c cable) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.unplugged.Load() {
			return n, err
		}
	}
}

type host struct {
	*server.Server
	t         *testing.T
	name      string
	listener  *bufconn.Listener
	stop      context.CancelFunc
	unplugged atomic.Bool
}

func (s *site) start(name string) *host {
	ctx, stop := context.WithCancel(s.t.Context())
	h, done := &host{Server: server.New(s.Log), t: s.t, name: name, listener: bufconn.Listen(1 << 16), stop: stop}, make(chan error, 1)
	go func() { done <- h.Serve(ctx, h.listener, s.serverTLS) }()
	s.t.Cleanup(func() { must(s.t, <-done) })
	s.hosts.Store(name+":1", h)
	return h
}

func (h *host) says(state directory.State) *host {
	must(h.t, h.Publish([]directory.Report{{Key: tank, State: state, Host: h.name, Addresses: []string{h.name + ":2049"}}}))
	synctest.Wait()
	return h
}

func (s *site) follow() {
	go Follow(s.t.Context(), s.Options, func(_ context.Context, answers []directory.Answer) error {
		next := directory.Locate(s.last, answers)
		if s.last == nil || !reflect.DeepEqual(next, s.last) {
			s.applied <- next[tank]
		}
		s.last = next
		return nil
	})
}

// expect lets time pass, and then checks all locations that the node has applied since the last check.
func (s *site) expect(after time.Duration, want string) {
	s.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var got []string
	for len(s.applied) > 0 {
		location := <-s.applied
		got = append(got, string(location.Status)+"@"+location.Report.Host)
	}
	if strings.Join(got, " ") != want {
		s.t.Fatalf("the node applied %q, want %q", got, want)
	}
}

func (s *site) expectLog(level logrus.Level, text string, want int) {
	s.t.Helper()
	synctest.Wait()
	got := 0
	for _, e := range s.logs.AllEntries() {
		if e.Level == level && strings.Contains(fmt.Sprint(e.Message, e.Data), text) {
			got++
		}
	}
	if got != want {
		s.t.Errorf("the log has %q %d times, want %d", text, got, want)
	}
}

func TestPlannedMove(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		a, b := s.start("a").says(directory.Online), s.start("b").says(directory.Exported)
		s.follow()
		s.expect(5*time.Minute, "located@a") // Idle streams stay open.
		a.says(directory.Draining)
		b.says(directory.Online)
		s.expect(0, "nowhere@ located@b")
	})
}

func TestWithdrawnReportClaimsNothing(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a, b := s.start("a").says(directory.Online), s.start("b").says(directory.Exported)
		s.follow()
		s.expect(0, "located@a")
		must(t, a.Publish(nil))
		s.expect(0, "unknown@a")
		b.says(directory.Online)
		s.expect(0, "located@b")
	})
}

func TestDeadHostIsNoticedWithinTenSeconds(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		a, b := s.start("a").says(directory.Online), s.start("b").says(directory.Exported)
		s.follow()
		s.expect(0, "located@a")
		a.unplugged.Store(true)
		b.says(directory.Online)
		s.expect(8*time.Second, "conflict@a located@b")
		s.expectLog(logrus.WarnLevel, "silent for 7s", 1)
	})
}

func TestFirstDecisionWaitsForEveryServer(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		s.start("a").says(directory.Online)
		b := s.start("b")
		s.follow()
		s.expect(4*time.Second, "")
		b.says(directory.Online)
		s.expect(time.Minute, "conflict@")
	})
}

func TestRestartedNodeKeepsItsLocationWhileAServerHangs(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		s.start("a")
		b := s.start("b").says(directory.Exported)
		s.last = directory.Locations{tank: {Status: directory.Located, Server: "a:1", Report: directory.Report{Key: tank, Host: "a"}}}
		s.follow()
		s.expect(answerTimeout, "unknown@a")
		b.says(directory.Online)
		s.expect(0, "located@b")
	})
}

func TestDirectoryDownForAnHour(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a := s.start("a").says(directory.Online)
		s.start("b").says(directory.Exported)
		s.follow()
		s.expect(0, "located@a")
		before := liveBytes()
		a.stop()
		s.expect(time.Hour-time.Second, "unknown@a")
		s.expectLog(logrus.WarnLevel, "cannot read the directory at a:1", 6)
		if growth := liveBytes() - before; growth > 2<<20 {
			t.Errorf("the memory grew by %d bytes", growth)
		}
		s.start("a").says(directory.Online)
		s.expect(time.Second, "located@a")
	})
}

func liveBytes() int64 {
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	return int64(memory.HeapAlloc)
}

func TestACKFollowsApply(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a, results := s.start("a").says(directory.Online), make(chan error)
		go Follow(t.Context(), s.Options, func(context.Context, []directory.Answer) error { return <-results })
		expect := func(pending int, message string) {
			t.Helper()
			synctest.Wait()
			if got := Query(t.Context(), s.Options)[0].Subscribers; len(got) != 1 || len(got[0].Pending) != pending || got[0].Error != message {
				t.Fatalf("got %+v, want %d pending pools and the error %q", got, pending, message)
			}
		}
		results <- nil
		expect(0, "")
		a.says(directory.Draining)
		time.Sleep(time.Minute)
		expect(1, "")
		for range 3 {
			results <- errors.New("no nftables \xff")
			expect(1, "no nftables ?")
		}
		results <- nil
		expect(0, "")
		s.expectLog(logrus.ErrorLevel, "no nftables", 1)
	})
}

// recorder is a stream that keeps the last request.
type recorder struct {
	deltaStream
	last *discovery.DeltaDiscoveryRequest
}

func (r *recorder) Send(req *discovery.DeltaDiscoveryRequest) error {
	r.last = req
	return nil
}

func TestUnreadableResourceIsRejected(t *testing.T) {
	log, _ := logtest.NewNullLogger()
	s, stream := source{log: log, err: errNoAnswer}, &recorder{}
	s.handle(event{stream: stream, response: &discovery.DeltaDiscoveryResponse{Nonce: "7", Resources: []*discovery.Resource{{Name: "web"}}}})
	s.confirm(nil)
	if stream.last.GetResponseNonce() != "7" || !strings.Contains(stream.last.GetErrorDetail().GetMessage(), `"web"`) || len(s.reports) > 0 {
		t.Errorf("the client sent %v and holds %v", stream.last, s.reports)
	}
}

func TestQuery(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.Servers = []string{"[fe80::1%eth0]:1", "b:1", "c:1"}
		s.start("[fe80::1%eth0]").says(directory.Degraded)
		s.start("b")
		answers := Query(t.Context(), s.Options)
		for i, want := range []string{"degraded", "has not read its pools", "runs there and has joined"} {
			if got := answers[i]; got.Server != s.Servers[i] || !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("got %+v, want %q", got, want)
			}
		}
	})
}

func TestWrongCertificate(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		ours, foreign := fakeca.New(t).Source(certs.Host, "a"), fakeca.New(t).Source(certs.Host, "a")
		s.serverTLS, s.TLS = ours.Server(), ours.Client
		s.start("a").says(directory.Online)
		s.follow()
		s.expect(0, "located@a")

		foreignClient := func(server string) *tls.Config {
			config := ours.Client(server)
			config.GetClientCertificate = foreign.Client(server).GetClientCertificate
			return config
		}
		for _, s.TLS = range []func(string) *tls.Config{foreign.Client, foreignClient} {
			if err := Query(t.Context(), s.Options)[0].Err; !strings.Contains(fmt.Sprint(err), "same CA") {
				t.Errorf("got %v", err)
			}
		}
		s.expect(time.Minute, "")
		s.expectLog(logrus.WarnLevel, "cannot complete a TLS handshake", 2)
	})
}

func TestReplacedCAEndsOpenStreams(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		old, next := fakeca.New(t), fakeca.New(t)
		host, node := old.Source(certs.Host, "a"), old.Source(certs.Node, s.Node)
		s.serverTLS, s.TLS = host.Server(), func(string) *tls.Config { return node.Client("127.0.0.1") }
		a := s.start("a").says(directory.Online)
		s.follow()
		s.expect(5*time.Minute, "located@a")

		next.Equip(host, certs.Host, "a")
		s.expect(time.Minute, "unknown@a")
		if got := a.Subscribers(); len(got) > 0 {
			t.Errorf("the old certificate is still subscribed: %+v", got)
		}
		s.expectLog(logrus.WarnLevel, "no longer trusted", 1)

		next.Equip(node, certs.Node, s.Node)
		s.expect(2*time.Second, "located@a")
	})
}

func TestIdleConnectionsDoNotDisplaceANode(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		source := fakeca.New(t).Source(certs.Host, "a")
		s.serverTLS, s.TLS = source.Server(), source.Client
		a := s.start("a").says(directory.Online)
		s.follow()
		s.expect(0, "located@a")
		var open atomic.Int32
		for range 200 {
			conn, err := a.listener.Dial()
			must(t, err)
			open.Add(1)
			go func() {
				_, _ = io.ReadAll(conn) // until the server closes it
				open.Add(-1)
			}()
		}
		if err := Query(t.Context(), s.Options)[0].Err; err != nil {
			t.Error(err)
		}
		if s.expect(0, ""); open.Load() > 100 {
			t.Errorf("%d connections are open", open.Load())
		}
		if s.expect(limit.HandshakeTimeout+2*time.Second, ""); open.Load() > 0 {
			t.Errorf("%d connections are open after the timeout", open.Load())
		}
	})
}

func TestANodeSubscribesOnlyUnderItsOwnNameAndUntilItsRemoval(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		ca, err := certs.NewAuthority()
		must(t, err)
		var isRemoved atomic.Bool
		machine := func(role, name string) *certs.Source {
			key, keyErr := certs.NewKey()
			leaf, issueErr := ca.Issue(certs.Subject{Role: role, Name: name}, key.Public, []string{"192.0.2.10"})
			cert, err := key.With(leaf, ca.Certificate().Raw)
			must(t, errors.Join(keyErr, issueErr, err))
			source := &certs.Source{}
			source.Set("", cert, ca.Certificate(), func(peer certs.Subject) error {
				if isRemoved.Load() && peer.Name == "n1" {
					return errors.New("removed")
				}
				return nil
			})
			return source
		}
		s.serverTLS, s.Servers = machine(certs.Host, "a").Server(), []string{"192.0.2.10:1"}
		a := s.start("192.0.2.10").says(directory.Online)
		for id, name := range map[string]string{"n1": "n1", "n2": "n2", "n3": "n2", directory.RouterPrefix + "r": "n2"} {
			s.Node, s.TLS = id, machine(certs.Node, name).Client
			go Follow(t.Context(), s.Options, func(context.Context, []directory.Answer) error { return nil })
		}
		for _, want := range []string{"n1 n2", "n2"} {
			s.expect(61*time.Second, "")
			var got []string
			for _, sub := range a.Subscribers() {
				got = append(got, sub.Node)
			}
			if isRemoved.Store(true); strings.Join(got, " ") != want {
				t.Errorf("the subscribers are %q, want %s", got, want)
			}
		}
	})
}
