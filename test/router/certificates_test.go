package router

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	commands "github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
)

// expire signs the certificate of a role again, with an end in the past.
func (s *site) expire(role string) {
	authority, path := filepath.Join(s.CertDir, certs.AuthorityFile), filepath.Join(s.CertDir, role, certs.CertFile)
	ca, caErr := tls.LoadX509KeyPair(authority, authority)
	old, err := tls.LoadX509KeyPair(path, filepath.Join(s.CertDir, role, certs.KeyFile))
	must(s.t, errors.Join(caErr, err))
	old.Leaf.NotAfter = time.Now().Add(-time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, old.Leaf, ca.Leaf, old.Leaf.PublicKey, ca.PrivateKey)
	must(s.t, errors.Join(err, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600)))
}

func TestOnlyACurrentRouterCertificateCanDelete(t *testing.T) {
	s, a, _ := twoHosts(t)
	s.startRouter().creates(request("v", ""), "a")
	s.expire(certs.RouterDir)
	for role, want := range map[string]string{certs.NodeDir: "not valid for a router", certs.HostDir: "not valid for a router", certs.RouterDir: "expired on"} {
		c := s.Config
		c.Directory.CertDir = filepath.Join(s.CertDir, role)
		if _, err := commands.OpenHosts(t.Context(), c, quiet.Logger()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("a router with the %s certificate gets %v, want %q", role, err, want)
		}
		conn, err := link.Dial(a.CallAddress, s.Certificate(role).Client(a.CallAddress))
		must(t, err)
		_, err = csi.NewControllerClient(conn).DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: "a/v"})
		if !strings.Contains(fmt.Sprint(err), "use a current router certificate") || !a.has("v") {
			t.Errorf("a deletion with the %s certificate gives %v", role, err)
		}
		must(t, conn.Close())
	}
}

func TestAHostWithAnExpiredCertificateIsUnavailableUntilItsRenewal(t *testing.T) {
	s, a, _ := twoHosts(t)
	s.startRouter().creates(request("v", ""), "a")
	s.expire(certs.HostDir)
	r := s.startRouter()
	if wantError(t, r.remove("a/v"), codes.Unavailable, "certificate has expired"); !a.has("v") {
		t.Error("the volume is deleted")
	}
	must(t, certs.Create(s.CertDir, nil))
	r.awaitAnswer("a/v", "<nil>")
}
