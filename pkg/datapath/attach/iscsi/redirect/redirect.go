// Package redirect answers iSCSI logins on loopback addresses with a temporary redirect to
// the current portal of a pool. open-iscsi returns to the loopback address whenever a session
// loses its connection. No data and no credentials pass through this package.
package redirect

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

const (
	// maxLogins limits the open connections of one pool. All clients are on this node and can
	// choose their loopback address, so a lower limit for each address would be useless.
	maxLogins = 1024
	// holdTime is how long a login waits while no host serves its pool. open-iscsi repeats a
	// refused login immediately, so this wait also slows down the retries.
	holdTime = 4 * time.Second
	// probeTimeout limits the search for a portal that accepts connections. The sum of
	// probeTimeout and holdTime must stay below the initiator's login timeout.
	probeTimeout      = 2 * time.Second
	connectionTimeout = 10 * time.Second
	acceptPause       = 100 * time.Millisecond
)

// Server redirects the logins of one driver instance. Each pool has its own loopback address,
// so the Server needs no knowledge of targets. A Server is safe for concurrent use.
type Server struct {
	instance string
	port     uint16
	log      logrus.FieldLogger
	hold     time.Duration
	ctx      context.Context
	stop     context.CancelFunc
	work     sync.WaitGroup

	mu      sync.Mutex
	portals map[string][]netip.AddrPort
	// unconfirmed holds the pools whose host may be dead.
	unconfirmed map[string]bool
	// pools maps each loopback address to its pool.
	pools     map[netip.Addr]string
	listeners map[netip.AddrPort]net.Listener
	// untilChange is canceled and replaced whenever portals or unconfirmed change.
	untilChange  context.Context
	signalChange context.CancelFunc
}

// New returns a Server that does not listen yet. The instance is the driver's base IQN.
func New(instance string, port uint16, log logrus.FieldLogger) *Server {
	ctx, stop := context.WithCancel(context.Background())
	untilChange, signalChange := context.WithCancel(ctx)
	return &Server{
		instance: instance, port: port, log: log, hold: holdTime, ctx: ctx, stop: stop, untilChange: untilChange, signalChange: signalChange,
		portals: map[string][]netip.AddrPort{}, unconfirmed: map[string]bool{},
		pools: map[netip.Addr]string{}, listeners: map[netip.AddrPort]net.Listener{},
	}
}

// address returns the loopback address of a pool, from 127.64.0.0/10. The result must never
// change between versions, because sessions outlive the daemon.
func (s *Server) address(pool string) netip.Addr {
	sum := sha256.Sum256([]byte(s.instance + "/" + pool))
	return netip.AddrFrom4([4]byte{127, 64 | sum[0]&63, sum[1], sum[2]})
}

// Follow sets the portals of a pool, in order of preference. While the list is empty, logins
// wait. If two pools have the same loopback address, the first pool keeps the address.
func (s *Server) Follow(pool string, portals []netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.portals[pool] = portals
	addresses := []netip.Addr{s.address(pool)}
	for n := range maxPaths {
		addresses = append(addresses, s.pathAddress(pool, n))
	}
	for _, a := range addresses {
		s.pools[a] = cmp.Or(s.pools[a], pool)
	}
	s.wake()
}

// SetUnconfirmed records whether the host of a pool may be dead. If so, logins wait until one of the
// pool's portals accepts a connection.
func (s *Server) SetUnconfirmed(pool string, unconfirmed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unconfirmed[pool] != unconfirmed {
		s.unconfirmed[pool] = unconfirmed
		s.wake()
	}
}

// wake makes the waiting logins choose their portal again. The caller must hold s.mu.
func (s *Server) wake() {
	s.signalChange()
	s.untilChange, s.signalChange = context.WithCancel(s.ctx)
}

// Open starts to answer the logins of a pool, and returns the portal for new sessions.
func (s *Server) Open(pool string) (netip.AddrPort, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	local := netip.AddrPortFrom(s.address(pool), s.port)
	return local, s.open(local, pool)
}

// open listens unless the address belongs to another pool. The caller must hold s.mu.
func (s *Server) open(local netip.AddrPort, pool string) error {
	if other := s.pools[local.Addr()]; other != "" && other != pool {
		return fault.New(fault.Precondition, "cannot redirect the logins of pool %s: pool %s has the same loopback address: give the newer pool another name", pool, other)
	}
	return s.listen(local, pool)
}

// Resume starts to answer logins at the loopback portal of an existing session. The portal's
// port can differ from s.port if the configuration has changed since the session began. Resume
// returns false if the portal belongs to no known pool.
func (s *Server) Resume(portal netip.AddrPort) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pool, ours := s.pools[portal.Addr()]
	if !ours {
		return false, nil
	}
	return true, s.listen(portal, pool)
}

// Close stops answering logins. Established sessions are not affected.
func (s *Server) Close() (err error) {
	s.mu.Lock()
	s.stop()
	for _, l := range s.listeners {
		err = errors.Join(err, l.Close())
	}
	clear(s.listeners)
	s.mu.Unlock()
	s.work.Wait()
	return err
}

// listen opens a listener unless one exists. The caller must hold s.mu.
func (s *Server) listen(local netip.AddrPort, pool string) error {
	if s.listeners[local] != nil || s.ctx.Err() != nil {
		return s.ctx.Err()
	}
	l, err := net.Listen("tcp", local.String())
	if err != nil {
		return fault.New(fault.Unavailable, "cannot redirect the logins of pool %s: %w: free the port, or change directory.redirectPort", pool, err)
	}
	l = limit.Connections{Total: maxLogins, PerAddress: maxLogins}.Listener(l, s.log)
	s.listeners[local] = l
	s.work.Go(func() { s.accept(l, pool, local.Addr()) })
	return nil
}

func (s *Server) accept(l net.Listener, pool string, local netip.Addr) {
	for {
		conn, err := l.Accept()
		if err != nil {
			if !retry.Sleep(s.ctx, acceptPause) {
				return
			}
			s.log.WithError(err).WithField("pool", pool).Debug("cannot accept an iSCSI login")
			continue
		}
		s.work.Go(func() {
			if err := s.answer(conn, pool, local); err != nil {
				s.log.WithError(err).WithField("pool", pool).Debug("cannot redirect an iSCSI login")
			}
		})
	}
}

// answer responds to one login and closes the connection.
func (s *Server) answer(conn net.Conn, pool string, local netip.Addr) error {
	ctx, cancel := context.WithTimeout(s.ctx, connectionTimeout)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err := conn.SetReadDeadline(time.Now().Add(limit.HandshakeTimeout)); err != nil {
		return err
	}
	r, err := readRequest(conn)
	if err != nil {
		return err
	}
	limit.SetBusy(conn, true)
	if _, err := conn.Write(r.response(s.await(ctx, pool, local))); err != nil {
		return err
	}
	limit.SetBusy(conn, false)
	if err := conn.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	// Let the initiator close first, because iscsid can see a closed connection before it has
	// read the response. iscsid closes with a reset, so an error is normal here.
	_, _ = io.CopyN(io.Discard, conn, 1)
	return nil
}
