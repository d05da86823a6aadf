package router

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
)

func TestOnlyACurrentRouterCertificateCanDelete(t *testing.T) {
	s, a, _ := twoHosts(t)
	s.startRouter().creates(request("v", ""), "a")
	refused := map[string]*certs.Source{"a node's": s.Certificate(certs.Node), "a host's": s.Certificate(certs.Host)}
	s.CA.Life = -time.Hour
	refused["an expired"] = s.Certificate(certs.Router)
	for kind, source := range refused {
		conn, err := link.Dial(a.CallAddress, source.Client(a.CallAddress))
		must(t, err)
		_, err = csi.NewControllerClient(conn).DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: "a/v"})
		if !strings.Contains(fmt.Sprint(err), "`tarn machines list`") || !a.has("v") {
			t.Errorf("a deletion with %s certificate gives %v", kind, err)
		}
		must(t, conn.Close())
	}
}

func TestAHostWithAnExpiredCertificateIsUnavailableUntilItsRenewal(t *testing.T) {
	s, a, _ := twoHosts(t)
	s.startRouter().creates(request("v", ""), "a")
	s.CA.Life = -time.Hour
	s.CA.Equip(a.TLS, certs.Host, "a")
	s.CA.Life = 0
	r := s.startRouter()
	if wantError(t, r.remove("a/v"), codes.Unavailable, "certificate has expired"); !a.has("v") {
		t.Error("the volume is deleted")
	}
	s.CA.Equip(a.TLS, certs.Host, "a")
	r.awaitAnswer("a/v", "<nil>")
}
