package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"slices"
	"time"
)

// Authority is a CA with its private key. Its text form is PEM, and secret.
type Authority struct {
	pair tls.Certificate
	text []byte
}

// NewAuthority creates a CA.
func NewAuthority() (*Authority, error) {
	cert, key, err := issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: "Tarn CA"}, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature, IsCA: true, MaxPathLenZero: true,
	}, caLife, nil)
	if err != nil {
		return nil, err
	}
	a := &Authority{}
	return a, a.UnmarshalText(slices.Concat(cert, key))
}

// MarshalText implements encoding.TextMarshaler.
func (a *Authority) MarshalText() ([]byte, error) { return a.text, nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Authority) UnmarshalText(text []byte) (err error) {
	a.text = slices.Clone(text)
	a.pair, err = tls.X509KeyPair(text, text)
	return err
}

// Certificate returns the public part.
func (a *Authority) Certificate() *x509.Certificate { return a.pair.Leaf }

// Created returns the time at which the CA was created, rounded down to a second.
func (a *Authority) Created() time.Time { return a.pair.Leaf.NotAfter.Add(-caLife) }

// Issue returns a machine's certificate for a public key. Both are in DER form.
func (a *Authority) Issue(s Subject, publicKey []byte, addresses []string) ([]byte, error) {
	public, err := x509.ParsePKIXPublicKey(publicKey)
	if err != nil {
		return nil, fmt.Errorf("cannot read the public key of %s: %w", s.Name, err)
	}
	leaf := leafTemplate(s.Role)
	leaf.Subject = s.name()
	for _, address := range addresses {
		leaf.IPAddresses = append(leaf.IPAddresses, net.ParseIP(address))
	}
	return certify(leaf, public, leafLife, &a.pair)
}

// IsDue reports whether a certificate from Issue is older than a year, or names other addresses.
func IsDue(leaf *x509.Certificate, addresses []string) bool {
	return time.Until(leaf.NotAfter) < leafLife-year ||
		!slices.EqualFunc(leaf.IPAddresses, addresses, func(ip net.IP, a string) bool { return ip.Equal(net.ParseIP(a)) })
}

// recordPrefix keeps a signed record from being valid as a certificate.
const recordPrefix = "tarn record\x00"

// Sign returns a signature for CheckSignature.
func (a *Authority) Sign(record []byte) ([]byte, error) {
	return crypto.SignMessage(a.pair.PrivateKey.(crypto.Signer), rand.Reader, append([]byte(recordPrefix), record...), crypto.SHA256)
}

// CheckSignature returns an error unless the CA has signed the record.
func CheckSignature(ca *x509.Certificate, record, signature []byte) error {
	return ca.CheckSignature(x509.ECDSAWithSHA256, append([]byte(recordPrefix), record...), signature)
}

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
