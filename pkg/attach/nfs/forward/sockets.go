package forward

import (
	"bytes"
	"errors"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"github.com/ti-mo/conntrack"
	"golang.org/x/sys/unix"
)

// deleteStaleFlows deletes outdated conntrack entries. Each rule forwards a local address to a
// server, and an entry is outdated if it still forwards that address elsewhere. The NFS client
// reuses its source port, so even a new connection would match such an entry and reach the old
// host.
func deleteStaleFlows(rules []rule) (err error) {
	conn, err := conntrack.Dial(nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	flows, err := conn.Dump(nil)
	if err != nil {
		return err
	}
	for _, f := range flows {
		if !slices.ContainsFunc(rules, func(r rule) bool {
			return f.TupleOrig.IP.DestinationAddress == r.Local && f.TupleReply.IP.SourceAddress != r.Server
		}) {
			continue
		}
		err := conn.Delete(conntrack.Flow{TupleOrig: f.TupleOrig, TupleReply: f.TupleReply, Zone: f.Zone})
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}

// These offsets describe struct inet_diag_sockid within struct inet_diag_msg (sock_diag(7)).
const (
	socketIDStart     = 4
	socketDestination = 24
	socketIDEnd       = 52
)

// abortSockets ends the TCP connections to an address, as `ss --kill` does. The NFS client
// then connects again at once and repeats its requests. Otherwise the client would notice the
// new server only with its next retransmission or keepalive, up to two minutes later.
func abortSockets(to netip.Addr) error {
	// The header is the start of struct inet_diag_req_v2, and selects all TCP states.
	header := []byte{family(to), unix.IPPROTO_TCP, 0, 0, 0xff, 0xff, 0xff, 0xff}
	sockets, err := request(unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY, netlink.Dump, slices.Concat(header, make([]byte, socketIDEnd-socketIDStart)))
	if err != nil {
		return err
	}
	for _, s := range sockets {
		if len(s.Data) < socketIDEnd || !bytes.HasPrefix(s.Data[socketDestination:], to.AsSlice()) {
			continue
		}
		// A closed socket has no owner to wake, and older kernels cannot abort it.
		if state := s.Data[1]; state == unix.BPF_TCP_TIME_WAIT || state == unix.BPF_TCP_FIN_WAIT2 {
			continue
		}
		_, err := request(unix.NETLINK_SOCK_DIAG, unix.SOCK_DESTROY, netlink.Acknowledge, slices.Concat(header, s.Data[socketIDStart:socketIDEnd]))
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}
