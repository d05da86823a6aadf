package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func newCA(t *testing.T) *Authority {
	ca, err := NewAuthority()
	must(t, err)
	return ca
}

// own gives a source its own certificate for 127.0.0.1. It refuses the peer named stolen.
func own(t *testing.T, s *Source, ca *Authority, role, name string) *Source {
	key, err := NewKey()
	must(t, err)
	leaf, err := ca.Issue(Subject{Role: role, Name: name}, key.Public, []string{"127.0.0.1"})
	must(t, err)
	cert, err := key.With(leaf, ca.Certificate().Raw)
	must(t, err)
	s.SetOwn("identity", cert, ca.Certificate(), func(peer Subject) error {
		if peer.Name == "stolen" {
			return errors.New("removed")
		}
		return nil
	})
	return s
}

func TestMachinesSwitchToOwnCertificatesInAnyOrder(t *testing.T) {
	const hasShared, hasOwn = 1, 2
	dir, ca := created(t), newCA(t)
	source := func(kinds int, role string) *Source {
		s := &Source{}
		if kinds&hasShared != 0 {
			s = open(t, filepath.Join(dir, role))
		}
		if kinds&hasOwn != 0 {
			own(t, s, ca, role, role)
		}
		return s
	}
	for onHost := range 4 {
		for onNode := range 4 {
			server, isNamed := source(onHost, Host).Server(), false
			verify := server.VerifyConnection
			server.VerifyConnection = func(c tls.ConnectionState) error {
				_, isNamed = SubjectOf(c.PeerCertificates[0])
				return verify(c)
			}
			err := handshake(t, server, source(onNode, Node).Client("127.0.0.1"))
			if common := onHost & onNode; (err == nil) != (common != 0) || isNamed != (common&hasOwn != 0) {
				t.Errorf("host %d, node %d: %v; the node's name is proven: %t", onHost, onNode, err, isNamed)
			}
		}
	}
}

func TestAnOwnCertificateIsValidOnlyForItsMachine(t *testing.T) {
	const address = "127.0.0.1"
	dir, ca := created(t), newCA(t)
	machine := func(role, name string) *Source { return own(t, &Source{}, ca, role, name) }
	host, node := own(t, open(t, dir+"/host"), ca, Host, "a"), machine(Node, "n")
	wantError(t, handshake(t, host.Server(), machine(Node, "stolen").Client(address)), "client's certificate: removed")
	wantError(t, handshake(t, machine(Host, "stolen").Server(), node.Client(address)), "server's certificate: removed")
	wantError(t, handshake(t, host.Server(), node.Client("192.0.2.11")), "not 192.0.2.11")
	wantError(t, handshake(t, host.Server(), host.Client("::1")), "")
	wantError(t, handshake(t, node.Server(), host.Client(address)), "serverAuth")
	wantError(t, handshake(t, host.HostServer(), node.Client(address)), "serverAuth")
	wantError(t, handshake(t, host.RouterServer(), machine(Host, "b").Client(address)), "not valid for a router")
	wantError(t, handshake(t, host.RouterServer(), machine(Router, "r").Client(address)), "")

	var sharedCA Authority
	text, err := os.ReadFile(filepath.Join(dir, AuthorityFile))
	must(t, errors.Join(err, sharedCA.UnmarshalText(text)))
	for want, issuer := range map[string]*Authority{"": ca, "unknown authority": &sharedCA} {
		holder, err := issuer.HolderClient("r", func(*x509.Certificate) error { return nil })
		must(t, err)
		wantError(t, handshake(t, host.RouterServer(), holder), want)
	}
}
