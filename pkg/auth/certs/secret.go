package certs

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// DeriveSecret returns 32 bytes that only the machines with the shared certificate's key can compute.
func (s *Source) DeriveSecret(purpose string) ([]byte, error) {
	return deriveSecret(s.current().cert, purpose)
}

// DeriveSecret returns 32 bytes that only the holders of the CA can compute.
func (a *Authority) DeriveSecret(purpose string) ([]byte, error) {
	return deriveSecret(a.pair, purpose)
}

func deriveSecret(cert tls.Certificate, purpose string) ([]byte, error) {
	private, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("cannot derive a secret from %s: %w", KeyFile, err)
	}
	return hkdf.Key(sha256.New, private, nil, purpose, sha256.Size)
}
