package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantError requires an error with the text, or no error if the text is empty.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

// handshake returns the errors of both sides.
func handshake(t *testing.T, server, client *tls.Config) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	near, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	far, err := l.Accept()
	must(t, err)
	served := make(chan error)
	go func() { served <- tls.Server(far, server).Handshake() }()
	return errors.Join(tls.Client(near, client).Handshake(), <-served, near.Close(), far.Close(), l.Close())
}

func newCA(t *testing.T) *Authority {
	ca, err := NewAuthority()
	must(t, err)
	return ca
}

// equip gives a source a certificate for 127.0.0.1. It refuses the peer named stolen.
func equip(t *testing.T, s *Source, ca *Authority, role, name string) *Source {
	key, err := NewKey()
	must(t, err)
	leaf, err := ca.Issue(Subject{Role: role, Name: name}, key.Public, []string{loopback})
	must(t, err)
	cert, err := key.With(leaf, ca.Certificate().Raw)
	must(t, err)
	s.Set("identity", cert, ca.Certificate(), func(peer Subject) error {
		if peer.Name == "stolen" {
			return errors.New("removed")
		}
		return nil
	})
	return s
}

const loopback = "127.0.0.1"

func TestACertificateIsValidOnlyForItsMachine(t *testing.T) {
	ca := newCA(t)
	machine := func(role, name string) *Source { return equip(t, &Source{}, ca, role, name) }
	host, node := machine(Host, "a"), machine(Node, "n")
	wantError(t, handshake(t, host.Server(), node.Client(loopback+":9806")), "")
	wantError(t, handshake(t, host.Server(), machine(Node, "stolen").Client(loopback)), "client's certificate: removed")
	wantError(t, handshake(t, machine(Host, "stolen").Server(), node.Client(loopback)), "server's certificate: removed")
	wantError(t, handshake(t, host.Server(), node.Client("192.0.2.11")), "not 192.0.2.11")
	wantError(t, handshake(t, host.Server(), host.Client("::1")), "")
	wantError(t, handshake(t, node.Server(), host.Client(loopback)), "belongs to a node")
	wantError(t, handshake(t, host.HostServer(), node.Client(loopback)), "belongs to a node")
	wantError(t, handshake(t, host.HostServer(), machine(Router, "r").Client(loopback)), "belongs to a router")
	wantError(t, handshake(t, host.RouterServer(), machine(Host, "b").Client(loopback)), "needs a router")
	wantError(t, handshake(t, host.RouterServer(), machine(Router, "r").Client(loopback)), "")
	wantError(t, handshake(t, host.Server(), new(Source).Client(loopback)), "no certificate yet")
	wantError(t, handshake(t, new(Source).Server(), node.Client(loopback)), "no certificate yet")
	for want, issuer := range map[string]*Authority{"": ca, "unknown authority": newCA(t)} {
		holder, err := issuer.HolderClient("r", func(*x509.Certificate) error { return nil })
		must(t, err)
		wantError(t, handshake(t, host.RouterServer(), holder), want)
	}
}

// The shared certificates of 0.6.0 have the usages and names of a role, but name no machine.
func TestACertificateWithoutAMachineIsRefused(t *testing.T) {
	ca := newCA(t)
	key, keyErr := NewKey()
	public, parseErr := x509.ParsePKIXPublicKey(key.Public)
	leaf, signErr := certify(leafTemplate(Router), public, year, ca.pair)
	cert, err := key.With(leaf, ca.Certificate().Raw)
	must(t, errors.Join(keyErr, parseErr, signErr, err))
	client := &tls.Config{Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true}
	wantError(t, handshake(t, equip(t, &Source{}, ca, Host, "a").RouterServer(), client), "not a machine's own certificate")
}

func TestANewCertificateAppliesToTheNextHandshake(t *testing.T) {
	old, next := newCA(t), newCA(t)
	host, node := equip(t, &Source{}, old, Host, "a"), equip(t, &Source{}, old, Node, "n")
	server, client := host.Server(), node.Client(loopback)
	equip(t, host, next, Host, "a")
	wantError(t, handshake(t, server, client), "same CA")
	equip(t, node, next, Node, "n")
	wantError(t, handshake(t, server, client), "")
	if file, at := host.Expiry(); file != "identity" || time.Until(at).Round(time.Hour) != leafLife {
		t.Errorf("%s expires at %s", file, at)
	}
}

func TestOnlyHoldersShareADerivedSecret(t *testing.T) {
	first, copied := newCA(t), &Authority{}
	must(t, copied.UnmarshalText(first.text))
	derive := func(ca *Authority, purpose string) string {
		secret, err := ca.DeriveSecret(purpose)
		must(t, err)
		return string(secret)
	}
	if want := derive(first, "a"); derive(copied, "a") != want || derive(first, "b") == want || derive(newCA(t), "a") == want {
		t.Error("the secret must depend on the CA and the purpose, and on nothing else")
	}
}
