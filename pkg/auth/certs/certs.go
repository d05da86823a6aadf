// Package certs provides mutual TLS from a machine's own certificate, and from shared certificate files
// that can change at any time. It also creates a certificate authority (CA), and both kinds of certificates.
package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/op"
)

// The files of a certificate directory have the names of the keys in a Kubernetes TLS Secret.
const (
	CAFile   = "ca.crt"
	CertFile = "tls.crt"
	KeyFile  = "tls.key"
)

// ServerName is a DNS name that makes a server certificate valid for every storage host.
const ServerName = "tarn-directory"

// RouterName is the DNS name that marks the certificate of a router.
const RouterName = "tarn-router"

const maxFileBytes = 1 << 20

// Source supplies TLS configurations from the files in one directory. It reads the files for
// each handshake. While the files are invalid, it uses the last valid ones. The zero value has no
// such shared certificate, and works after SetOwn.
type Source struct {
	own atomic.Pointer[identity]

	// dir stays open, so that the files of a container remain readable after a chroot.
	dir *os.File
	// root is the process's root directory at the time of Open.
	root    os.FileInfo
	log     logrus.FieldLogger
	logOnce op.LogOnce

	mu   sync.Mutex
	last *identity
}

// identity is the parsed content of a certificate directory.
type identity struct {
	files [3]string
	cert  tls.Certificate
	roots *x509.CertPool
	// admit is nil for a shared certificate.
	admit func(Subject) error
	// expiringFile and expires are the results of Expiry.
	expiringFile string
	expires      time.Time
}

// Open reads the certificates in dir. In a container, call Open before the chroot.
func Open(dir string, log logrus.FieldLogger) (*Source, error) {
	const failed = "cannot load the certificates: %w: create them with `tarn cert` and copy them to %s"
	root, err := os.Stat("/")
	if err != nil {
		return nil, err
	}
	s := &Source{root: root, log: log}
	if s.dir, err = os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0); err != nil {
		return nil, fmt.Errorf(failed, err, dir)
	}
	if err := s.load(); err != nil {
		return nil, errors.Join(fmt.Errorf(failed, err, dir), s.Close())
	}
	return s, nil
}

// Close closes the directory.
func (s *Source) Close() error {
	if !s.HasShared() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dir.Close()
}

// Server returns a server configuration that accepts only clients with a certificate from the
// CA.
func (s *Source) Server() *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS13,
		GetCertificate: func(c *tls.ClientHelloInfo) (*tls.Certificate, error) { return s.present(c.ServerName == machineMark) },
		ClientAuth:     tls.RequireAnyClientCert,
		VerifyConnection: func(c tls.ConnectionState) error {
			if err := s.verify(c.PeerCertificates, x509.ExtKeyUsageClientAuth); err != nil {
				return fmt.Errorf("cannot trust the client's certificate: %w", err)
			}
			return nil
		},
	}
}

// HostServer is like Server, but accepts only the certificate of a storage host.
func (s *Source) HostServer() *tls.Config { return s.serverFor(checkServerUsage) }

// RouterServer is like Server, but accepts only the certificate of a router.
func (s *Source) RouterServer() *tls.Config { return s.serverFor(checkRouter) }

func (s *Source) serverFor(checkRole func(*x509.Certificate) error) *tls.Config {
	config := s.Server()
	verify := config.VerifyConnection
	config.VerifyConnection = func(c tls.ConnectionState) error {
		return errors.Join(verify(c), checkRole(c.PeerCertificates[0]))
	}
	return config
}

// Client returns the configuration for a connection to the server at HOST or HOST:PORT. The
// server's certificate must name that host or ServerName.
func (s *Source) Client(server string) *tls.Config {
	if host, _, err := net.SplitHostPort(server); err == nil {
		server = host
	}
	var asksFor string
	if s.own.Load() != nil || !s.HasShared() {
		asksFor = machineMark
	}
	var serverHasOwn atomic.Bool // TLS 1.3 verifies the server before the client sends its certificate
	return &tls.Config{
		ServerName:           asksFor,
		MinVersion:           tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return s.present(serverHasOwn.Load()) },
		// VerifyConnection replaces the built-in verification, which cannot reload the CA.
		InsecureSkipVerify: true,
		VerifyConnection: func(c tls.ConnectionState) error {
			_, isOwn := SubjectOf(c.PeerCertificates[0])
			serverHasOwn.Store(isOwn)
			if err := s.verifyServer(c.PeerCertificates, server); err != nil {
				return fmt.Errorf("cannot trust the server's certificate: %w", err)
			}
			return nil
		},
	}
}

// CheckServer returns an error if the certificate was not issued for a server.
func (s *Source) CheckServer() error {
	if err := checkServerUsage(s.current().cert.Leaf); err != nil {
		return fmt.Errorf("cannot serve with %s: %w", filepath.Join(s.dir.Name(), CertFile), err)
	}
	return nil
}

// CheckRouter returns an error if hosts would refuse the certificate for a router.
func (s *Source) CheckRouter() error {
	leaf := s.current().cert.Leaf
	err := checkRouter(leaf)
	if err == nil && time.Now().After(leaf.NotAfter) {
		err = fmt.Errorf("the certificate expired on %s: renew it with `tarn cert`", leaf.NotAfter.Format(time.DateOnly))
	}
	if err != nil {
		return fmt.Errorf("cannot route with %s: %w", filepath.Join(s.dir.Name(), CertFile), err)
	}
	return nil
}

func checkRouter(leaf *x509.Certificate) error {
	if !slices.Contains(leaf.DNSNames, RouterName) {
		return fmt.Errorf("the certificate is not valid for a router, because it lacks the name %s: install the router certificate that `tarn cert` creates", RouterName)
	}
	return nil
}

// checkServerUsage requires the certificate to list serverAuth. Package x509 treats a
// certificate that lists no usages as valid for any purpose, so a node with one could pose as a
// server.
func checkServerUsage(leaf *x509.Certificate) error {
	if !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) {
		return errors.New("the certificate is not valid for a server, because it lacks serverAuth: install the host certificate that `tarn cert` creates")
	}
	return nil
}

func (s *Source) verifyServer(chain []*x509.Certificate, host string) error {
	if err := checkServerUsage(chain[0]); err != nil {
		return err
	}
	if err := s.verify(chain, x509.ExtKeyUsageServerAuth); err != nil {
		return err
	}
	if err := chain[0].VerifyHostname(host); err != nil && !slices.Contains(chain[0].DNSNames, ServerName) && !s.isSelf(chain[0]) {
		return fmt.Errorf("%w: add the server's address or the name %s to the certificate", err, ServerName)
	}
	return nil
}

// verify checks a peer's chain against the CA. Package tls has already refused an empty chain.
func (id *identity) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) error {
	options := x509.VerifyOptions{Roots: id.roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return fmt.Errorf("%w: use current certificates from the same CA on all machines", err)
	}
	return nil
}

func (s *Source) current() *identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.load(); s.logOnce.IsNewError("load", err) {
		s.log.WithError(err).WithField("dir", s.dir.Name()).Warn("cannot reload the certificates; the previous ones stay in use")
	}
	return s.last
}

// load replaces s.last if the files have changed and are valid.
func (s *Source) load() (err error) {
	id := &identity{roots: x509.NewCertPool()}
	for i, name := range []string{CAFile, CertFile, KeyFile} {
		if id.files[i], err = s.read(name); err != nil {
			return err
		}
	}
	if s.last != nil && s.last.files == id.files {
		return nil
	}
	if !id.roots.AppendCertsFromPEM([]byte(id.files[0])) {
		return fmt.Errorf("%s contains no certificate in PEM format", CAFile)
	}
	if id.cert, err = tls.X509KeyPair([]byte(id.files[1]), []byte(id.files[2])); err != nil {
		return fmt.Errorf("%s and %s are not a valid pair: %w", CertFile, KeyFile, err)
	}
	id.findExpiry()
	s.last = id
	return nil
}

// read returns the content of a file in the certificate directory. It normally opens the file
// by its full path, because an administrator may replace the whole directory. After a chroot,
// that path is no longer valid, so read opens the file relative to s.dir.
func (s *Source) read(name string) (string, error) {
	path := filepath.Join(s.dir.Name(), name)
	at := int(s.dir.Fd())
	if root, err := os.Stat("/"); err == nil && os.SameFile(root, s.root) {
		at, name = unix.AT_FDCWD, path
	}
	fd, err := unix.Openat(at, name, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return "", &os.PathError{Op: "open", Path: path, Err: err}
	}
	f := os.NewFile(uintptr(fd), path)
	content, err := io.ReadAll(io.LimitReader(f, maxFileBytes))
	return string(content), errors.Join(err, f.Close())
}
