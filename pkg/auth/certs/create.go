package certs

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Create writes these entries into its directory.
const (
	// AuthorityFile holds the CA's certificate and private key. Only Create reads this file.
	AuthorityFile = "ca.pem"
	// HostDir is the certificate directory for storage hosts, which are servers and clients.
	HostDir = "host"
	// NodeDir is the certificate directory for nodes, which are only clients.
	NodeDir = "node"
	// RouterDir is the certificate directory for routers, which may create and delete volumes on every host.
	RouterDir = "router"
)

const (
	year        = 365 * 24 * time.Hour
	caLife      = 100 * year
	leafLife    = 10 * year
	renewBefore = year
)

// Create makes a CA and the certificates for storage hosts, nodes and routers in dir. The host
// certificate names ServerName and the given addresses or DNS names.
//
// Create never replaces the CA, or a certificate from another CA. It replaces a certificate
// from its own CA only if a requested name is missing, the matching key is missing, or the
// certificate expires within a year.
func Create(dir string, addresses []string) error {
	names := []string{ServerName}
	for _, a := range input.List(strings.Join(addresses, ",")) {
		host, _, ok := volume.SplitPortal(input.Word(a))
		if !ok {
			return fmt.Errorf("%q is not an IP address or a host name: write an address such as 192.0.2.10", volume.Printable(a))
		}
		names = append(names, host)
	}
	ca, err := ensureAuthority(dir)
	if err != nil {
		return err
	}
	if err := ensureLeaf(filepath.Join(dir, HostDir), ca, names); err != nil {
		return err
	}
	if err := ensureLeaf(filepath.Join(dir, NodeDir), ca, nil); err != nil {
		return err
	}
	return ensureLeaf(filepath.Join(dir, RouterDir), ca, []string{RouterName})
}

func ensureAuthority(dir string) (*tls.Certificate, error) {
	path := filepath.Join(dir, AuthorityFile)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		if err := createAuthority(dir); err != nil {
			return nil, fmt.Errorf("cannot create a CA: %w", err)
		}
	}
	ca, err := tls.LoadX509KeyPair(path, path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA in %s: %w: restore the file, or choose an empty directory", path, err)
	}
	return &ca, nil
}

func createAuthority(dir string) error {
	for _, role := range []string{HostDir, NodeDir, RouterDir} {
		if _, err := os.Lstat(filepath.Join(dir, role, CertFile)); err == nil {
			return fmt.Errorf("%s already has a certificate: run the command on the machine that has %s, or choose an empty directory", filepath.Join(dir, role), AuthorityFile)
		}
	}
	ca, err := NewAuthority()
	if err != nil {
		return err
	}
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Create(filepath.Join(dir, AuthorityFile), ca.text, 0o600)
}

func ensureLeaf(dir string, ca *tls.Certificate, names []string) error {
	certPath, keyPath := filepath.Join(dir, CertFile), filepath.Join(dir, KeyFile)
	leaf := leafTemplate(filepath.Base(dir))
	leaf.Subject.CommonName = "tarn-" + filepath.Base(dir)
	keep := false
	switch old, err := readIssued(certPath, ca); {
	case err == nil:
		leaf.DNSNames, leaf.IPAddresses = old.DNSNames, old.IPAddresses
		_, err := tls.LoadX509KeyPair(certPath, keyPath)
		keep = err == nil && time.Until(old.NotAfter) > renewBefore
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("cannot confirm that the CA issued %s: %w: remove the file, or choose an empty directory", certPath, err)
	}
	for _, name := range names {
		if leaf.VerifyHostname(name) == nil {
			continue
		}
		keep = false
		if ip := net.ParseIP(name); ip != nil {
			leaf.IPAddresses = append(leaf.IPAddresses, ip)
		} else {
			leaf.DNSNames = append(leaf.DNSNames, name)
		}
	}
	if err := ensureTrust(dir, ca); err != nil || keep {
		return err
	}
	cert, key, err := issue(leaf, leafLife, ca)
	if err != nil {
		return err
	}
	if err := atomicfile.Replace(keyPath, key, 0o600); err != nil {
		return err
	}
	return atomicfile.Replace(certPath, cert, 0o644)
}

// ensureTrust writes the CA's certificate to CAFile in dir. If the file already contains that
// certificate, possibly among others, the file is not changed.
func ensureTrust(dir string, ca *tls.Certificate) error {
	path, cert := filepath.Join(dir, CAFile), encodeCertificate(ca.Leaf.Raw)
	if old, err := os.ReadFile(path); err == nil && bytes.Contains(old, cert) {
		return nil
	}
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(path, cert, 0o644)
}

// readIssued reads a certificate and verifies that the CA signed it.
func readIssued(path string, ca *tls.Certificate) (*x509.Certificate, error) {
	text, err := input.ReadText(path, maxFileBytes)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, errors.New("the file is not in PEM format")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, err
	}
	return cert, cert.CheckSignatureFrom(ca.Leaf)
}

// issue returns a new certificate and its key in PEM format. If ca is nil, the certificate
// is self-signed.
func issue(template *x509.Certificate, life time.Duration, ca *tls.Certificate) (cert, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if ca == nil {
		ca = &tls.Certificate{Leaf: template, PrivateKey: private}
	}
	if cert, err = certify(template, private.Public(), life, ca); err != nil {
		return nil, nil, err
	}
	if key, err = x509.MarshalPKCS8PrivateKey(private); err != nil {
		return nil, nil, err
	}
	return encodeCertificate(cert), encodeKey(key), nil
}

// certify signs a certificate. It is valid from 1970, so that it works on a machine that has lost the time.
func certify(template *x509.Certificate, public any, life time.Duration, ca *tls.Certificate) ([]byte, error) {
	template.NotBefore, template.NotAfter, template.BasicConstraintsValid = time.Unix(0, 0), time.Now().Add(life), true
	return x509.CreateCertificate(rand.Reader, template, ca.Leaf, public, ca.PrivateKey)
}

func encodeKey(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
