package forward

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// These constants are from linux/inet_diag.h. The offsets describe struct inet_diag_sockid within
// struct inet_diag_msg (sock_diag(7)).
const (
	socketIDStart     = 4
	socketPort        = 6
	socketDestination = 24
	socketIDEnd       = 52

	diagBytecode    = 1
	diagDestination = 8
)

// socket is a struct inet_diag_msg.
type socket []byte

// socketHeader returns the start of struct inet_diag_req_v2, which selects all TCP states.
func socketHeader(to netip.Addr) []byte {
	return []byte{family(to), unix.IPPROTO_TCP, 0, 0, 0xff, 0xff, 0xff, 0xff}
}

// listSockets returns the TCP connections to an address. The kernel filters them, because a node
// can have very many connections.
func listSockets(to netip.Addr) ([]socket, error) {
	// The condition is a struct inet_diag_hostcond for any port. It follows a struct
	// inet_diag_bc_op, which jumps to the end of the program for a match and beyond it otherwise.
	condition := append([]byte{family(to), byte(to.BitLen()), 0, 0, 0xff, 0xff, 0xff, 0xff}, to.AsSlice()...)
	length := byte(4 + len(condition))
	operation := binary.NativeEndian.AppendUint16([]byte{diagDestination, length}, uint16(length)+4)
	filter, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: diagBytecode, Data: append(operation, condition...)}})
	if err != nil {
		return nil, err
	}
	replies, err := request(unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY, netlink.Dump, slices.Concat(socketHeader(to), make([]byte, socketIDEnd-socketIDStart), filter))
	var sockets []socket
	for _, r := range replies {
		if len(r.Data) >= socketIDEnd && bytes.HasPrefix(r.Data[socketDestination:], to.AsSlice()) {
			sockets = append(sockets, r.Data)
		}
	}
	return sockets, err
}

func (s socket) destinationPort() uint16 { return binary.BigEndian.Uint16(s[socketPort:]) }

// abortSockets ends the TCP connections to an address, as `ss --kill` does. The NFS client
// then connects again at once and repeats its requests. Otherwise the client would notice the
// new server only with its next retransmission or keepalive, up to two minutes later.
func abortSockets(to netip.Addr) error {
	sockets, err := listSockets(to)
	if err != nil {
		return err
	}
	for _, s := range sockets {
		// A closed socket has no owner to wake, and older kernels cannot abort it.
		if state := s[1]; state == unix.BPF_TCP_TIME_WAIT || state == unix.BPF_TCP_FIN_WAIT2 {
			continue
		}
		_, err := request(unix.NETLINK_SOCK_DIAG, unix.SOCK_DESTROY, netlink.Acknowledge, append(socketHeader(to), s[socketIDStart:socketIDEnd]...))
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}
