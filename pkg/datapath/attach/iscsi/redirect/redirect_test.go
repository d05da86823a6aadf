package redirect

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/limit"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start returns a server for the pool tank, and the pool's portal on a free port.
func start(t *testing.T, hold time.Duration) (*Server, string) {
	s := New("iqn.2026-01.io.github.tarn-csi:tarn", 0, logrus.New())
	s.hold = hold
	t.Cleanup(func() { must(t, s.Close()) })
	s.Follow("tank", nil)
	local, err := s.Open("tank")
	must(t, err)
	return s, s.listeners[local].Addr().String()
}

func login(text []byte) []byte {
	pdu := make([]byte, 48+(len(text)+3)/4*4)
	pdu[0], pdu[6], pdu[7] = 0x43, byte(len(text)>>8), byte(len(text))
	copy(pdu[48:], text)
	return pdu
}

func send(t *testing.T, portal string, pdu []byte) net.Conn {
	conn, err := net.Dial("tcp", portal)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = conn.Write(pdu)
	must(t, err)
	return conn
}

func wantResponse(t *testing.T, conn net.Conn, status uint16, text string) {
	t.Helper()
	pdu := make([]byte, 48+(len(text)+3)/4*4)
	_, err := io.ReadFull(conn, pdu)
	must(t, errors.Join(err, conn.Close()))
	if pdu[0] != 0x23 || binary.BigEndian.Uint16(pdu[36:]) != status || string(pdu[48:48+pdu[7]]) != text {
		t.Errorf("got %q, want status %#x and %q", pdu, status, text)
	}
}

func TestLoginsWaitForThePool(t *testing.T) {
	s, portal := start(t, time.Minute)
	var waiting []net.Conn
	for range maxLogins {
		waiting = append(waiting, send(t, portal, login([]byte("TargetName=a\x00"))))
	}
	s.Follow("other", []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:1")})
	s.Follow("tank", []netip.AddrPort{netip.MustParseAddrPort("[::1]:3261")})
	for _, conn := range waiting {
		wantResponse(t, conn, 0x0101, "TargetAddress=[::1]:3261,1\x00")
	}
}

func TestEachPathKeepsItsPortal(t *testing.T) {
	s, _ := start(t, time.Minute)
	portals := []netip.AddrPort{netip.MustParseAddrPort("127.0.0.2:1"), netip.MustParseAddrPort("127.0.0.3:1")}
	s.Follow("tank", portals)
	paths, err := s.OpenPaths("tank")
	if err != nil || len(paths) != 2 || paths[1].Local.Addr().String() != "127.137.164.97" {
		t.Fatalf("the sessions of earlier versions have other addresses than %v: %v", paths, err)
	}
	for _, now := range [][]netip.AddrPort{portals, portals[:1]} {
		s.Follow("tank", now)
		for n, p := range paths {
			wantResponse(t, send(t, s.listeners[p.Local].Addr().String(), login(nil)), 0x0101, "TargetAddress="+now[n%len(now)].String()+",1\x00")
		}
	}
}

func TestDrainedPoolGetsNoLogins(t *testing.T) {
	s, portal := start(t, time.Millisecond)
	s.Follow("tank", []netip.AddrPort{netip.MustParseAddrPort("[::1]:3261")})
	s.Follow("tank", nil)
	wantResponse(t, send(t, portal, login(nil)), 0x0301, "")
}

func TestUnservedPoolAndGarbage(t *testing.T) {
	_, portal := start(t, time.Millisecond)
	for _, garbage := range [][]byte{bytes.Repeat([]byte("GET /"), 20), login(make([]byte, 8193))[:48]} {
		if answer, _ := io.ReadAll(send(t, portal, garbage)); len(answer) > 0 {
			t.Errorf("%q is answered with %q", garbage, answer)
		}
	}
	send(t, portal, []byte{0x43}) // A stalled client delays neither other clients nor Close.
	wantResponse(t, send(t, portal, login(nil)), 0x0301, "")
}

func TestIdleConnectionsDoNotBlockALogin(t *testing.T) {
	s, portal := start(t, time.Minute)
	s.Follow("tank", []netip.AddrPort{netip.MustParseAddrPort("[::1]:3261")})
	// A user of the node can connect and stay silent, or log in and stay connected.
	for _, pdu := range [][]byte{nil, login(nil)} {
		for range maxLogins + 10 {
			conn := send(t, portal, pdu)
			_, err := io.ReadFull(conn, make([]byte, len(pdu)))
			must(t, err)
		}
		conn := send(t, portal, login(nil))
		must(t, conn.SetDeadline(time.Now().Add(limit.HandshakeTimeout-time.Second)))
		wantResponse(t, conn, 0x0101, "TargetAddress=[::1]:3261,1\x00")
	}
}

func TestFirstOpenPortalIsChosen(t *testing.T) {
	var portals []netip.AddrPort
	var listeners []net.Listener
	for range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		listeners, portals = append(listeners, l), append(portals, netip.MustParseAddrPort(l.Addr().String()))
	}
	for i, l := range listeners {
		if got := choose(t.Context(), portals); got != portals[i] {
			t.Errorf("got %s, want number %d of %s", got, i, portals)
		}
		must(t, l.Close())
	}
}

func TestUnconfirmedHostGetsLoginsOnlyWhileItAnswers(t *testing.T) {
	s, portal := start(t, time.Millisecond)
	host, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	toHost := "TargetAddress=" + host.Addr().String() + ",1\x00"
	s.Follow("tank", []netip.AddrPort{netip.MustParseAddrPort(host.Addr().String())})
	s.SetUnconfirmed("tank", true)
	wantResponse(t, send(t, portal, login(nil)), 0x0101, toHost)
	must(t, host.Close())
	wantResponse(t, send(t, portal, login(nil)), 0x0301, "")
	s.SetUnconfirmed("tank", false)
	wantResponse(t, send(t, portal, login(nil)), 0x0101, toHost)
}

func TestLoginsWaitForTheSuccessorOfADeadHost(t *testing.T) {
	s, portal := start(t, time.Minute)
	s.Follow("tank", []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:0")})
	s.SetUnconfirmed("tank", true)
	var waiting []net.Conn
	for range 100 {
		waiting = append(waiting, send(t, portal, login(nil)))
	}
	s.Follow("tank", []netip.AddrPort{netip.MustParseAddrPort("127.0.0.2:0")})
	s.SetUnconfirmed("tank", false)
	for _, conn := range waiting {
		wantResponse(t, conn, 0x0101, "TargetAddress=127.0.0.2:0,1\x00")
	}
}

func TestResume(t *testing.T) {
	s, portal := start(t, 0)
	// Sessions store this address, so it must be the same in every version.
	if !strings.HasPrefix(portal, "127.73.164.107:") {
		t.Errorf("the portal is %s", portal)
	}
	if ours, err := s.Resume(netip.MustParseAddrPort("127.0.0.1:0")); ours || err != nil {
		t.Errorf("a direct session: %v, %v", ours, err)
	}
	next, _ := start(t, 0)
	_, err := next.Resume(netip.MustParseAddrPort(portal))
	if !errors.Is(err, fault.Unavailable) || !strings.Contains(err.Error(), "directory.redirectPort") {
		t.Errorf("the port is taken: %v", err)
	}
	must(t, s.Close())
	_, err = next.Resume(netip.MustParseAddrPort(portal))
	must(t, err)
	wantResponse(t, send(t, portal, login(nil)), 0x0301, "")
}

func TestResponseMatchesRequest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pdu := login(make([]byte, rapid.IntRange(0, 8192).Draw(t, "length")))
		copy(pdu[8:], rapid.SliceOfN(rapid.Byte(), 40, 40).Draw(t, "fields"))
		if _, err := readRequest(bytes.NewReader(pdu[:rapid.IntRange(0, len(pdu)-1).Draw(t, "cut")])); err == nil {
			t.Fatal("a truncated request is accepted")
		}
		from := bytes.NewReader(append(pdu, 0))
		r, err := readRequest(from)
		if err != nil || from.Len() != 1 {
			t.Fatalf("%d bytes are left: %v", from.Len(), err)
		}
		got := r.response(netip.AddrPortFrom(netip.IPv6Loopback(), rapid.Uint16().Draw(t, "port")))
		if len(got)%4 != 0 || !bytes.Equal(got[8:20], pdu[8:20]) || !bytes.Equal(got[28:32], pdu[24:28]) {
			t.Fatalf("the response %x does not match %x", got, pdu[:48])
		}
	})
}

func FuzzReadRequest(f *testing.F) {
	f.Add(login([]byte("InitiatorName=a\x00")))
	f.Add(bytes.Repeat([]byte{0x43}, 100))
	f.Fuzz(func(t *testing.T, pdu []byte) {
		from := bytes.NewReader(pdu)
		r, err := readRequest(from)
		if read := len(pdu) - from.Len(); read > 48+8192 || err == nil && read%4 != 0 {
			t.Errorf("read %d bytes: %v", read, err)
		}
		if r.response(netip.AddrPort{})[36] == 0 {
			t.Error("the response accepts the login")
		}
	})
}
