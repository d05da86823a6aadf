package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantError requires an error with the text, or no error if the text is empty.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func created(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "certs")
	must(t, Create(dir, nil))
	return dir
}

func open(t *testing.T, dir string) *Source {
	log := logrus.New()
	log.SetOutput(io.Discard)
	s, err := Open(dir, log)
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

// reissue replaces the host certificate in dir.
func reissue(t *testing.T, dir string, template x509.Certificate, life time.Duration) {
	ca, err := ensureAuthority(dir)
	must(t, err)
	cert, key, err := issue(&template, life, ca)
	must(t, errors.Join(err, os.WriteFile(dir+"/host/tls.crt", cert, 0o600), os.WriteFile(dir+"/host/tls.key", key, 0o600)))
}

// handshake returns the errors of both sides.
func handshake(t *testing.T, server, client *tls.Config) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	near, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	far, err := l.Accept()
	must(t, err)
	served := make(chan error)
	go func() { served <- tls.Server(far, server).Handshake() }()
	return errors.Join(tls.Client(near, client).Handshake(), <-served, near.Close(), far.Close(), l.Close())
}

func TestWhoIsTrusted(t *testing.T) {
	dir, foreign := created(t), created(t)
	host, node := open(t, dir+"/host"), open(t, dir+"/node")
	client := node.Client("127.0.0.1:9806")
	wantError(t, handshake(t, host.Server(), client), "")
	wantError(t, handshake(t, host.Server(), host.Client("a")), "")
	wantError(t, handshake(t, node.Server(), client), "serverAuth")
	wantError(t, node.CheckServer(), "serverAuth")
	wantError(t, handshake(t, open(t, foreign+"/host").Server(), client), "server's certificate: x509: certificate signed by unknown")

	stranger := client.Clone()
	stranger.GetClientCertificate = open(t, foreign+"/node").Client("").GetClientCertificate
	wantError(t, handshake(t, host.Server(), stranger), "client's certificate")
	stranger.GetClientCertificate = nil
	wantError(t, handshake(t, host.Server(), stranger), "didn't provide a certificate")

	serves := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	for want, template := range map[string]x509.Certificate{
		"":                         {ExtKeyUsage: serves, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}},
		"add the server's address": {ExtKeyUsage: serves, DNSNames: []string{"www.example"}},
		"serverAuth":               {DNSNames: []string{ServerName}},
	} {
		reissue(t, dir, template, year)
		wantError(t, handshake(t, host.Server(), client), want)
	}
	reissue(t, dir, x509.Certificate{ExtKeyUsage: serves, DNSNames: []string{ServerName}}, -time.Hour)
	wantError(t, handshake(t, host.Server(), client), "expired")
	must(t, Create(dir, nil))
	wantError(t, handshake(t, host.Server(), client), "")
}

func TestNewCAIsReloaded(t *testing.T) {
	old, next := created(t), created(t)
	// The node's files are a Secret mount whose path is lost, as after a chroot.
	mount := t.TempDir()
	must(t, os.Symlink(old+"/node", mount+"/..data"))
	for _, name := range []string{CAFile, CertFile, KeyFile} {
		must(t, os.Symlink("..data/"+name, mount+"/"+name))
	}
	node, hidden := open(t, mount), mount+"-hidden"
	must(t, os.Rename(mount, hidden))
	node.root = nil
	server, client := open(t, old+"/host").Server(), node.Client("")

	must(t, os.WriteFile(old+"/host/tls.key", []byte("half written"), 0o600))
	wantError(t, handshake(t, server, client), "")
	must(t, errors.Join(os.RemoveAll(old+"/host"), os.Rename(next+"/host", old+"/host")))
	wantError(t, handshake(t, server, client), "same CA")
	must(t, errors.Join(os.Remove(hidden+"/..data"), os.Symlink(next+"/node", hidden+"/..data")))
	wantError(t, handshake(t, server, client), "")
}

func TestCreateIsSafeToRepeat(t *testing.T) {
	dir := created(t)
	host, node := open(t, dir+"/host"), open(t, dir+"/node")
	nodeFiles := node.current().files
	must(t, Create(dir, []string{"192.0.2.10:9806, [2001:db8::10]"}))
	must(t, Create(dir, []string{"NAS.example"}))
	hostFiles := host.current().files
	must(t, Create(dir, []string{"192.0.2.10"}))
	if node.current().files != nodeFiles || host.current().files != hostFiles {
		t.Error("a valid certificate was replaced")
	}
	for _, name := range []string{"192.0.2.10", "2001:db8::10", "nas.example", ServerName} {
		must(t, host.current().cert.Leaf.VerifyHostname(name))
	}
	for _, secret := range []string{"ca.pem", "host/tls.key", "node/tls.key"} {
		if info, err := os.Stat(filepath.Join(dir, secret)); err != nil || info.Mode() != 0o600 {
			t.Errorf("%s: %v, %v", secret, info, err)
		}
	}
	wantError(t, Create(dir, []string{"a/b"}), "not an IP address")
	must(t, os.Remove(dir+"/ca.pem"))
	wantError(t, Create(dir, nil), "already has a certificate")
	must(t, os.Rename(created(t)+"/ca.pem", dir+"/ca.pem"))
	wantError(t, Create(dir, nil), "cannot confirm")
	_, err := Open(dir, logrus.New())
	wantError(t, err, "`tarn cert`")
}

func TestExpiryFollowsARenewalAndCountsTheCA(t *testing.T) {
	dir := created(t)
	s := open(t, dir+"/host")
	for life, want := range map[time.Duration]string{year: CertFile, 2 * caLife: CAFile} {
		reissue(t, dir, x509.Certificate{}, life)
		if file, at := s.Expiry(); filepath.Base(file) != want || time.Until(at).Round(year) != min(life, caLife) {
			t.Errorf("%s expires at %s, want %s", file, at, want)
		}
	}
}
