// Package certs provides mutual TLS between machines that each have their own certificate. It also
// creates the certificate authority (CA) that issues them.
package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// ErrNoCertificate is the result of each handshake before the first call of Source.Set.
var ErrNoCertificate = errors.New("this machine has no certificate yet: a pod gets it from the router, and another machine through `tarn join`")

// Source supplies TLS configurations that use a machine's current certificate. The zero value has no certificate.
type Source struct{ current atomic.Pointer[identity] }

type identity struct {
	file  string
	cert  tls.Certificate
	roots *x509.CertPool
	admit func(Subject) error
}

// Set replaces the machine's certificate, which is stored in file. admit refuses removed peers.
func (s *Source) Set(file string, cert tls.Certificate, ca *x509.Certificate, admit func(Subject) error) {
	id := &identity{file, cert, x509.NewCertPool(), admit}
	id.roots.AddCert(ca)
	s.current.Store(id)
}

// Expiry returns the certificate's file and the time at which it expires, or zero values.
func (s *Source) Expiry() (file string, at time.Time) {
	if id := s.current.Load(); id != nil {
		return id.file, id.cert.Leaf.NotAfter
	}
	return "", at
}

// Server returns a server configuration that accepts each machine of the CA.
func (s *Source) Server() *tls.Config { return s.serverFor(Host, Node, Router, Holder) }

// HostServer is like Server, but accepts only storage hosts.
func (s *Source) HostServer() *tls.Config { return s.serverFor(Host) }

// RouterServer is like Server, but accepts only routers and holders of the CA.
func (s *Source) RouterServer() *tls.Config { return s.serverFor(Router, Holder) }

func (s *Source) serverFor(roles ...string) *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS13,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.certificate() },
		ClientAuth:     tls.RequireAnyClientCert,
		VerifyConnection: func(c tls.ConnectionState) error {
			if err := s.verify(c.PeerCertificates[0], x509.ExtKeyUsageClientAuth, roles...); err != nil {
				return fmt.Errorf("cannot trust the client's certificate: %w", err)
			}
			return nil
		},
	}
}

// Client returns the configuration for a connection to the storage host at ADDRESS or ADDRESS:PORT.
// The host's certificate must name that address.
func (s *Source) Client(server string) *tls.Config {
	if host, _, err := net.SplitHostPort(server); err == nil {
		server = host
	}
	return &tls.Config{
		ServerName:           machineMark,
		MinVersion:           tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return s.certificate() },
		// VerifyConnection replaces the built-in verification, which cannot reload the CA.
		InsecureSkipVerify: true,
		VerifyConnection: func(c tls.ConnectionState) error {
			if err := s.verifyHost(c.PeerCertificates[0], server); err != nil {
				return fmt.Errorf("cannot trust the server's certificate: %w", err)
			}
			return nil
		},
	}
}

func (s *Source) certificate() (*tls.Certificate, error) {
	if id := s.current.Load(); id != nil {
		return &id.cert, nil
	}
	return nil, ErrNoCertificate
}

func (s *Source) verifyHost(leaf *x509.Certificate, address string) error {
	if err := s.verify(leaf, x509.ExtKeyUsageServerAuth, Host); err != nil {
		return err
	}
	// Commands reach the daemon of their own host on loopback.
	isSelf := bytes.Equal(leaf.RawSubjectPublicKeyInfo, s.current.Load().cert.Leaf.RawSubjectPublicKeyInfo)
	if err := leaf.VerifyHostname(address); err != nil && !isSelf {
		return fmt.Errorf("%w: correct that host's address in hosts", err)
	}
	return nil
}

// verify checks a peer's certificate. Package tls has already refused a peer without one.
func (s *Source) verify(leaf *x509.Certificate, usage x509.ExtKeyUsage, roles ...string) error {
	id := s.current.Load()
	subject, isMachine := SubjectOf(leaf)
	switch {
	case id == nil:
		return ErrNoCertificate
	case !isMachine:
		return errors.New("it is not a machine's own certificate: run `tarn join` on that machine")
	case !slices.Contains(roles, subject.Role):
		return fmt.Errorf("it belongs to a %s, but this connection needs a %s", subject.Role, roles[0])
	}
	_, err := leaf.Verify(x509.VerifyOptions{Roots: id.roots, KeyUsages: []x509.ExtKeyUsage{usage}})
	if err != nil {
		err = fmt.Errorf("%w: check the clocks, and let both machines join the same CA", err)
	}
	return cmp.Or(err, id.admit(subject))
}
