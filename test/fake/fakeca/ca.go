// Package fakeca issues real certificates of machines, without the join.
package fakeca

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
)

// CA is a certificate authority.
type CA struct {
	*certs.Authority
	// Life replaces the life of new certificates unless it is zero. It can be negative.
	Life time.Duration

	t testing.TB
}

// New returns a new CA.
func New(t testing.TB) *CA {
	authority, err := certs.NewAuthority()
	ca := &CA{Authority: authority, t: t}
	ca.must(err)
	return ca
}

func (ca *CA) must(err error) {
	ca.t.Helper()
	if err != nil {
		ca.t.Fatal(err)
	}
}

// Machine returns a new key, and its certificate for 127.0.0.1 and any further addresses.
func (ca *CA) Machine(role, name string, addresses ...string) (key certs.Key, leaf []byte) {
	key, keyErr := certs.NewKey()
	leaf, err := ca.Issue(certs.Subject{Role: role, Name: name}, key.Public, append(addresses, "127.0.0.1"))
	ca.must(errors.Join(keyErr, err))
	if ca.Life == 0 {
		return key, leaf
	}
	text, textErr := ca.MarshalText()
	signer, signerErr := tls.X509KeyPair(text, text)
	template, err := x509.ParseCertificate(leaf)
	ca.must(errors.Join(textErr, signerErr, err))
	template.NotAfter = time.Now().Add(ca.Life)
	leaf, err = x509.CreateCertificate(rand.Reader, template, signer.Leaf, template.PublicKey, signer.PrivateKey)
	ca.must(err)
	return key, leaf
}

// Source returns a source with the result of Machine, which admits each machine of this CA.
func (ca *CA) Source(role, name string, addresses ...string) *certs.Source {
	return ca.Equip(&certs.Source{}, role, name, addresses...)
}

// Equip is like Source, but replaces the certificate of an existing source.
func (ca *CA) Equip(s *certs.Source, role, name string, addresses ...string) *certs.Source {
	key, leaf := ca.Machine(role, name, addresses...)
	cert, err := key.With(leaf, ca.Certificate().Raw)
	ca.must(err)
	s.Set("identity", cert, ca.Certificate(), func(certs.Subject) error { return nil })
	return s
}
