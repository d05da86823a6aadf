package certs

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math"
	"net"
	"slices"
	"time"
)

const (
	year     = 365 * 24 * time.Hour
	caLife   = 100 * year
	leafLife = 10 * year
)

// Authority is a CA with its private key. Its text form is PEM, and secret.
type Authority struct {
	pair tls.Certificate
	text []byte
}

// NewAuthority creates a CA.
func NewAuthority() (*Authority, error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Tarn CA"}, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature, IsCA: true, MaxPathLenZero: true,
	}
	cert, certErr := certify(template, private.Public(), caLife, tls.Certificate{Leaf: template, PrivateKey: private})
	key, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return nil, err
	}
	a := &Authority{}
	return a, a.UnmarshalText(slices.Concat(encodeCertificate(cert), encodeKey(key)))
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
	return certify(leaf, public, leafLife, a.pair)
}

// certify signs a certificate. It is valid from 1970, so that it works on a machine that has lost the time.
func certify(template *x509.Certificate, public any, life time.Duration, ca tls.Certificate) ([]byte, error) {
	template.NotBefore, template.NotAfter, template.BasicConstraintsValid = time.Unix(0, 0), time.Now().Add(life), true
	return x509.CreateCertificate(rand.Reader, template, ca.Leaf, public, ca.PrivateKey)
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

// DeriveSecret returns 32 bytes that only the holders of the CA can compute.
func (a *Authority) DeriveSecret(purpose string) ([]byte, error) {
	private, err := x509.MarshalPKCS8PrivateKey(a.pair.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("cannot derive a secret from the CA: %w", err)
	}
	return hkdf.Key(sha256.New, private, nil, purpose, sha256.Size)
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
