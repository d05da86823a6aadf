package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
)

// Key is the key pair of a machine, in DER form.
type Key struct {
	Private []byte `json:"private"`
	Public  []byte `json:"public"`
}

// NewKey creates a key pair.
func NewKey() (k Key, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return k, err
	}
	if k.Private, err = x509.MarshalPKCS8PrivateKey(private); err == nil {
		k.Public, err = x509.MarshalPKIXPublicKey(private.Public())
	}
	return k, err
}

// With returns the key together with its certificate and that of its CA.
func (k Key) With(leaf, ca []byte) (tls.Certificate, error) {
	return tls.X509KeyPair(slices.Concat(encodeCertificate(leaf), encodeCertificate(ca)), encodeKey(k.Private))
}

func encodeKey(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
