package certs

import (
	"crypto/x509"
	"encoding/pem"
	"path/filepath"
	"time"
)

// Expiry returns the time from which other machines refuse the certificate, and the file that causes this.
func (s *Source) Expiry() (file string, at time.Time) {
	if own := s.own.Load(); own != nil && (!s.HasShared() || own.expires.Before(s.current().expires)) {
		return own.expiringFile, own.expires
	}
	if !s.HasShared() {
		return "", at
	}
	id := s.current()
	return filepath.Join(s.dir.Name(), id.expiringFile), id.expires
}

// findExpiry ignores other CAs in the bundle, and an old CA that was renewed with the same key.
func (id *identity) findExpiry() {
	top := id.cert.Leaf
	id.expiringFile, id.expires = CertFile, top.NotAfter
	for _, top = range parseAll(id.files[1]) {
		if top.NotAfter.Before(id.expires) {
			id.expires = top.NotAfter
		}
	}
	var trusted time.Time
	for _, ca := range parseAll(id.files[0]) {
		if top.CheckSignatureFrom(ca) == nil && ca.NotAfter.After(trusted) {
			trusted = ca.NotAfter
		}
	}
	if !trusted.IsZero() && !trusted.After(id.expires) {
		id.expiringFile, id.expires = CAFile, trusted
	}
}

// parseAll skips other blocks, as x509.CertPool does.
func parseAll(text string) (list []*x509.Certificate) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			list = append(list, c)
		}
	}
	return list
}
