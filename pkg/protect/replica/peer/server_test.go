package peer

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
)

// The tests of package replica cover whole calls and wrong certificates.
func TestServerReadsOnlyIntactRequestsOfItsHosts(t *testing.T) {
	s := &Server{Hosts: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
	sum := digest([]byte("12"))
	for _, c := range []struct{ from, digest, body, want string }{
		{"192.0.2.1:7", sum, "12 and data", "<nil>"},
		{"[::ffff:192.0.2.1]:7", sum, "12", "<nil>"},
		{"192.0.2.2:7", sum, "12", "no calls from 192.0.2.2"},
		{"192.0.2.1:7", sum, "13", "damaged"},
		{"192.0.2.1:7", sum, "1", "incomplete"},
		{"192.0.2.1:7", "", "12", "must state a length"},
		{"192.0.2.1:7", "999999999 0", "12", "at most"},
	} {
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(c.body))
		r.RemoteAddr = c.from
		r.Header.Set(digestHeader, c.digest)
		var request int
		if _, err := s.read(r, &request); !strings.Contains(fmt.Sprint(err), c.want) || (err == nil) != (request == 12) {
			t.Errorf("%+v gives %d, %v", c, request, err)
		}
	}
}
