package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math"
)

// ErrNoCertificate means that a Source has neither kind of certificate.
var ErrNoCertificate = errors.New("this machine has no certificate yet: a pod gets it from the router, and another machine through `tarn join`")

// SetOwn gives the source the machine's own certificate, which is stored in file. The source uses it with
// each peer that has one too, so machines can switch in any order. admit refuses removed peers.
func (s *Source) SetOwn(file string, cert tls.Certificate, ca *x509.Certificate, admit func(Subject) error) {
	id := &identity{cert: cert, roots: x509.NewCertPool(), admit: admit, expiringFile: file, expires: cert.Leaf.NotAfter}
	id.roots.AddCert(ca)
	s.own.Store(id)
}

// HasShared reports whether the source accepts certificates that machines share.
func (s *Source) HasShared() bool { return s.dir != nil }

// present returns the kind of certificate that a peer prefers, or else the other kind.
func (s *Source) present(prefersOwn bool) (*tls.Certificate, error) {
	if own := s.own.Load(); own != nil && (prefersOwn || !s.HasShared()) {
		return &own.cert, nil
	}
	if !s.HasShared() {
		return nil, ErrNoCertificate
	}
	return &s.current().cert, nil
}

// verify checks a peer's chain against the CA for its kind, so that the CA of shared certificates cannot name a machine.
func (s *Source) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) error {
	own := s.own.Load()
	switch subject, isOwn := SubjectOf(chain[0]); {
	case !isOwn && s.HasShared():
		return s.current().verify(chain, usage)
	case own == nil:
		return ErrNoCertificate
	case !isOwn:
		return errors.New("it is not a machine's own certificate: run `tarn join` on that machine")
	default:
		return cmp.Or(own.verify(chain, usage), own.admit(subject))
	}
}

// isSelf reports whether a server has this machine's own key. Commands reach it on loopback.
func (s *Source) isSelf(leaf *x509.Certificate) bool {
	own := s.own.Load()
	return own != nil && bytes.Equal(leaf.RawSubjectPublicKeyInfo, own.cert.Leaf.RawSubjectPublicKeyInfo)
}

// HolderClient returns the configuration with which a holder of the CA calls other machines. verify
// replaces all checks of the server's certificate.
func (a *Authority) HolderClient(name string, verify func(leaf *x509.Certificate) error) (*tls.Config, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	// No epoch could restrict a holder, and one with restored keys may not know its own.
	leaf, err := a.Issue(Subject{Holder, name, math.MaxInt64}, key.Public, nil)
	if err != nil {
		return nil, err
	}
	cert, err := key.With(leaf, a.Certificate().Raw)
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: machineMark, Certificates: []tls.Certificate{cert},
		InsecureSkipVerify: true, VerifyConnection: func(c tls.ConnectionState) error { return verify(c.PeerCertificates[0]) },
	}, err
}
