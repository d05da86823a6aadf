package certs

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
)

// DeriveSecret returns 32 bytes that only the holders of the current private key can compute.
func (s *Source) DeriveSecret(purpose string) ([]byte, error) {
	private, err := x509.MarshalPKCS8PrivateKey(s.current().cert.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("cannot derive a secret from %s: %w", KeyFile, err)
	}
	return hkdf.Key(sha256.New, private, nil, purpose, sha256.Size)
}
