package authority

import (
	"crypto/x509"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

// addressesOf returns the addresses in a machine's certificate. Only a host is a server.
func (s *state) addressesOf(m certs.Subject) []string {
	if h, isListed := s.shared.Hosts.Find(m.Name); isListed && m.Role == certs.Host {
		return h.Addresses()
	}
	return nil
}

func (s *state) issue(m certs.Subject, publicKey []byte) (g machines.Grant, err error) {
	if err := s.Roster.Admit(m); err != nil {
		return g, err
	}
	g.CA, g.Roster, g.Overruled = s.CA.Certificate().Raw, s.Roster.Shared(), s.Overruled
	g.Certificate, err = s.CA.Issue(m, publicKey, s.addressesOf(m))
	return g, err
}

// enter issues a certificate, and records it for renewal. A router that holds the CA renews its own.
func (s *state) enter(m machines.Machine, publicKey []byte) (machines.Grant, error) {
	g, err := s.issue(m.Subject, publicKey)
	if err == nil {
		r := machines.Record{Machine: &m}
		if !r.IsSelfIssuedRouter() {
			m.Certificate = g.Certificate
		}
		err = s.put(r)
	}
	g.Roster = s.Roster.Shared()
	return g, err
}

// renew replaces the recorded certificates that are due. Their keys stay, so a machine need not take part.
func (s *state) renew() error {
	for _, r := range s.Roster.Select(func(r machines.Record) bool {
		return r.Machine != nil && r.Machine.Certificate != nil && !r.IsSelfIssuedRouter()
	}) {
		m := *r.Machine
		leaf, err := x509.ParseCertificate(m.Certificate)
		if err != nil {
			return err
		}
		addresses := s.addressesOf(m.Subject)
		isUnlisted := m.Role == certs.Host && addresses == nil
		if isUnlisted || s.Roster.Admit(m.Subject) != nil || !certs.IsDue(leaf, addresses) {
			continue
		}
		if m.Certificate, err = s.CA.Issue(m.Subject, leaf.RawSubjectPublicKeyInfo, addresses); err != nil {
			return err
		}
		// A renewal is dated like the record that it renews. If the machine has joined again through another holder
		// meanwhile, the record of that join is then newer, and wins when the rosters merge.
		if err := s.put(machines.Record{Serial: r.Serial, Machine: &m}); err != nil {
			return err
		}
	}
	return nil
}

// hasJoined reports whether a host has a valid certificate.
func (s *state) hasJoined(h config.Host) bool {
	m := s.Roster.Machine(certs.Host, h.ID())
	return m != nil && s.Roster.Admit(m.Subject) == nil
}
