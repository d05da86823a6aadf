package forward

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// path describes how this node reaches an address.
type path struct {
	source netip.Addr
	mtu    int
}

// pathTo returns the source address and MTU that a connection to the address would have.
func pathTo(a netip.Addr) (path, error) {
	// Connecting a UDP socket selects a route without sending a packet.
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, volume.DefaultNFSPort)))
	if err != nil {
		return path{}, err
	}
	defer conn.Close() //nolint:errcheck // nothing was sent
	raw, err := conn.SyscallConn()
	if err != nil {
		return path{}, err
	}
	level, option := unix.IPPROTO_IP, unix.IP_MTU
	if a.Is6() {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_MTU
	}
	p := path{source: conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()}
	controlErr := raw.Control(func(fd uintptr) { p.mtu, err = unix.GetsockoptInt(int(fd), level, option) })
	return p, errors.Join(err, controlErr)
}

// setRoute adds a host route for the rule's local address. The route copies the source address
// and MTU from the route to the server. It is needed because the kernel chooses both values
// before NAT changes the destination, and the server exports volumes only to that source
// address. Unless force is true, setRoute keeps an existing route that has the right source
// address.
func setRoute(r rule, force bool) error {
	want, err := pathTo(r.Server)
	if err != nil {
		return fmt.Errorf("cannot reach the NFS server of pool %s: %w: add a route to %s", r.Pool, err, r.Server)
	}
	if have, err := pathTo(r.Local); !force && err == nil && have.source == want.source {
		return nil
	}
	if err := replaceRoute(r.Local, want); err != nil {
		return fmt.Errorf("cannot add a route to %s for pool %s: %w", r.Local, r.Pool, err)
	}
	return nil
}

func replaceRoute(to netip.Addr, p path) error {
	device, err := routeDevice(p.source)
	if err != nil {
		return err
	}
	e := netlink.NewAttributeEncoder()
	e.Bytes(unix.RTA_DST, to.AsSlice())
	e.Bytes(unix.RTA_PREFSRC, p.source.AsSlice())
	e.Uint32(unix.RTA_OIF, uint32(device))
	e.Nested(unix.RTA_METRICS, func(e *netlink.AttributeEncoder) error {
		e.Uint32(unix.RTAX_MTU, uint32(p.mtu))
		return nil
	})
	attributes, err := e.Encode()
	if err != nil {
		return err
	}
	// The header is struct rtmsg of rtnetlink(7).
	header := []byte{family(to), byte(to.BitLen()), 0, 0, unix.RT_TABLE_MAIN, unix.RTPROT_STATIC, unix.RT_SCOPE_LINK, unix.RTN_UNICAST, 0, 0, 0, 0}
	_, err = request(unix.NETLINK_ROUTE, unix.RTM_NEWROUTE, netlink.Create|netlink.Replace|netlink.Acknowledge, append(header, attributes...))
	return err
}

// routeDevice returns the index of the interface for the route to a local address. The kernel
// routes a packet again after NAT, so the interface matters only while the rules are missing.
//
// IPv4 uses the loopback interface, which keeps untranslated packets on the node. IPv6 cannot
// do so, because it rejects all packets on a route through that interface. IPv6 uses another
// interface, preferably the one that has the source address.
func routeDevice(source netip.Addr) (int, error) {
	const loopback = 1 // LOOPBACK_IFINDEX
	if source.Is4() {
		return loopback, nil
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		return 0, err
	}
	other := 0
	for _, i := range interfaces {
		if i.Index == loopback || i.Flags&net.FlagUp == 0 {
			continue
		}
		addresses, err := i.Addrs()
		if err != nil {
			return 0, err
		}
		for _, a := range addresses {
			switch n, ok := a.(*net.IPNet); {
			case ok && slices.Equal(n.IP, source.AsSlice()):
				return i.Index, nil
			case ok && other == 0 && n.IP.To4() == nil:
				other = i.Index
			}
		}
	}
	if other == 0 {
		return 0, errors.New("no network interface has an IPv6 address")
	}
	return other, nil
}

// request sends one netlink message and returns the replies.
func request(protocol int, kind netlink.HeaderType, flags netlink.HeaderFlags, data []byte) ([]netlink.Message, error) {
	conn, err := netlink.Dial(protocol, nil)
	if err != nil {
		return nil, err
	}
	replies, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: data})
	return replies, errors.Join(err, conn.Close())
}
