// Package joining tests the holders of the CA, the other machines and `tarn join` together. TLS, gRPC and the
// files are real. The network, the clock and systemd are simulated.
package joining

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/bubble"
)

// Lists of hosts.
const (
	oneHost  = "hosts:\n- {name: a, address: 192.0.2.1, pools: [{name: tank}]}\n"
	twoHosts = oneHost + "- {name: b, address: 192.0.2.2, pools: [{name: tank}, {name: vault}]}\n"
	withPair = `hosts:
- {name: a, address: 192.0.2.1, pools: [{name: tank}], failover: {disks: [/dev/disk/by-id/x], witness: 192.0.2.99}}
- {name: b, address: 192.0.2.2, pools: [{name: tank}], failover: {disks: [/dev/disk/by-id/x]}}
- {name: c, address: 192.0.2.3, pools: [{name: vault}]}
`
	withKMS = "kms: [{name: local, endpoint: /run/tarn/kms.sock}]\n"
)

const (
	// syncTime is enough for one delivery or poll.
	syncTime = 20 * time.Second
	year     = 365 * 24 * time.Hour
)

// site is a network of machines.
type site struct {
	*testing.T
	machines  []*machine
	listeners sync.Map // by HOST:PORT
	tap       atomic.Pointer[tap]
	// api has the Secrets of the routers. Without it, the clock is simulated.
	api *kube.Client
}

// tap wraps each call between two machines.
type tap func(method string, request any, send func() error) error

func (s *site) intercept(t tap) { s.tap.Store(&t) }

// simulate runs a test whose clock starts in the year 2000.
func simulate(t *testing.T, test func(*site)) {
	bubble.Test(t, func(t *testing.T) {
		s := &site{T: t}
		defer s.pass(time.Minute) // refused connections linger
		defer s.stop()
		test(s)
	})
}

func (s *site) stop() {
	for _, m := range s.machines {
		m.stop()
	}
}

func (s *site) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

type listener struct {
	*bufconn.Listener
	release func()
}

func (l listener) Close() error {
	l.release()
	return l.Listener.Close()
}

func (s *site) listen(address string) (net.Listener, error) {
	l := bufconn.Listen(64 << 10)
	if _, isTaken := s.listeners.LoadOrStore(address, l); isTaken {
		return nil, errors.New("address already in use")
	}
	return listener{l, func() { s.listeners.CompareAndDelete(address, l) }}, nil
}

func (s *site) network() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			if l, found := s.listeners.Load(address); found {
				return l.(*bufconn.Listener).DialContext(ctx)
			}
			return nil, errors.New("connection refused")
		}),
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			send := func() error { return invoke(ctx, method, request, reply, conn, options...) }
			if t := s.tap.Load(); t != nil {
				return (*t)(path.Base(method), request, send)
			}
			return send()
		}),
	}
}

// router starts the router r, and firstHost the host a, as the holder of a new CA.
func (s *site) router(list string) *machine { return s.machine(certs.Router, "r").announce(list) }

func (s *site) firstHost(list string) *machine {
	a := s.host("a")
	a.write("master.key", ownKey.Hex())
	a.write(pairKey, "the pair's key")
	a.write("kms.keys", "key of a\n")
	return a.announce(list)
}

func (s *site) host(name string) *machine { return s.machine(certs.Host, name) }
func (s *site) node(name string) *machine { return s.machine(certs.Node, name) }

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// has requires a text in an error or another value.
func (s *site) has(got any, want string) {
	s.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		s.Fatalf("got %v, want a text with %q", got, want)
	}
}

// equal compares the printed forms.
func (s *site) equal(subject string, got, want any) {
	s.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.Fatalf("%s: got %v, want %v", subject, got, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }
