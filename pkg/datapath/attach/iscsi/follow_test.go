package iscsi

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi/redirect"
	testpoll "github.com/tarn-csi/tarn/test/poll"
)

// The sweep must remove a redirected session, even if nothing answers at its loopback portal.
func TestDetachOrphanOfARedirectedSession(t *testing.T) {
	local := netip.MustParseAddrPort("127.64.0.1:860")
	w := newWorld(t)
	w.serve(map[string]server{local.String(): open()})
	a := w.attacher(io.Discard)
	mounted(a)
	f := NewFollower(a, redirect.New("test", local.Port(), logrus.New()), time.Hour)
	target := testTarget()
	target.Portals = []string{local.String()}
	if _, err := f.patient.Attach(ctx, target, nil); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{"persistent_address": "127.64.0.1", "persistent_port": "860", "address": "192.0.2.11"} {
		w.set("sys/class/iscsi_connection/connection1:0/"+name, value+"\n")
	}
	w.serve(nil)

	list, err := f.Attachments(ctx)
	if want := []attach.Attachment{{Target: testOrphan, Server: "127.64.0.1", Sessions: 1}}; err != nil || !reflect.DeepEqual(list, want) {
		t.Errorf("found %+v, %v", list, err)
	}
	removed, err := f.DetachOrphan(ctx, testOrphan)
	if err != nil || !slices.Equal(removed, []string{"session 1", "record 127.64.0.1,860"}) {
		t.Errorf("removed %q, %v", removed, err)
	}
	w.nothingLeft(t, "redirected orphan")
}

func TestFollowingSessionUsesTheRedirectorAndWaitsForAMove(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil || free.Close() != nil {
		t.Fatal(err)
	}
	port, w := free.Addr().(*net.TCPAddr).AddrPort().Port(), newWorld(t)
	start := func() (*Follower, *redirect.Server) {
		redirects := redirect.New("test", port, logrus.New())
		t.Cleanup(func() { _ = redirects.Close() })
		f := NewFollower(w.attacher(io.Discard), redirects, time.Hour)
		if err := f.Follow("tank", []netip.AddrPort{netip.MustParseAddrPort(testPortal)}); err != nil {
			t.Fatal(err)
		}
		return f, redirects
	}
	f, redirects := start()
	local, err := redirects.Open("tank")
	if err != nil {
		t.Fatal(err)
	}
	w.serve(map[string]server{local.String(): open()})
	target := testTarget()
	target.Pool = "tank"
	if _, err := f.Attach(ctx, target, nil); err != nil {
		t.Fatal(err)
	}
	if record := w.get("records"); value(record, "node.session.timeo.replacement_timeout") != "3600" || value(record, "node.session.reopen_max") != "0" {
		t.Errorf("the session has the record\n%s", record)
	}

	// multipathd lowers the timeout while the daemon is down.
	const timeout = "sys/class/iscsi_session/session1/recovery_tmo"
	w.set(timeout, "5\n")
	w.set("sys/class/iscsi_connection/connection1:0/persistent_address", local.Addr().String()+"\n")
	w.set("sys/class/iscsi_connection/connection1:0/persistent_port", fmt.Sprintln(port))
	if err := redirects.Close(); err != nil {
		t.Fatal(err)
	}
	start()
	conn, err := net.Dial("tcp", local.String())
	if err != nil || conn.Close() != nil || w.get(timeout) != "3600" {
		t.Errorf("after a restart, the redirector gives %v and the timeout is %q", err, w.get(timeout))
	}
}

func TestFollowerProbesAnUnconfirmedHost(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	host, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(err)
	defer func() { must(host.Close()) }()
	portal := netip.MustParseAddrPort(host.Addr().String())
	redirects := redirect.New("test", portal.Port(), logrus.New())
	defer func() { must(redirects.Close()) }()
	f := NewFollower(newWorld(t).attacher(io.Discard), redirects, time.Hour)
	must(f.Follow("tank", []netip.AddrPort{portal}))
	f.SetUnconfirmed("tank", true)

	local, err := redirects.Open("tank")
	must(err)
	conn, err := net.Dial("tcp", local.String())
	must(err)
	defer func() { must(conn.Close()) }()
	loginRequest := [48]byte{0x43}
	_, err = conn.Write(loginRequest[:])
	must(err)
	must(host.SetDeadline(time.Now().Add(testpoll.DefaultLimit)))
	probe, err := host.Accept()
	must(err)
	must(probe.Close())
}
