package daemon

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestOnlyANewAddressOutdatesTheNodeID(t *testing.T) {
	parse := func(text string) (list []netip.Addr) {
		for a := range strings.FieldsSeq(text) {
			list = append(list, netip.MustParseAddr("192.0.2."+a))
		}
		return list
	}
	for name, c := range map[string]struct{ id, before, after, sources, want string }{
		"no change":          {"1", "1 9", "1 9", "1", "<nil>"},
		"a new lease":        {"1", "1 9", "2 9", "2", "node n connects from 192.0.2.2, but its volumes are exported to 192.0.2.1"},
		"one of two changes": {"1 3", "1 3", "1 4", "1 4", "node n connects from 192.0.2.4, but its volumes are exported to 192.0.2.3"},
		"a link is down":     {"1 3", "1 3 9", "1 9", "1 9", "<nil>"},
		"a further address":  {"1", "1", "1 2", "1", "<nil>"},
		"behind a NAT":       {"7", "1", "2", "2", "<nil>"},
	} {
		own := parse(c.before)
		change, err := watchAddresses(volume.NodeID{Name: "n", Addresses: parse(c.id)}, false,
			func() ([]netip.Addr, error) { return own, nil }, func() ([]netip.Addr, error) { return parse(c.sources), nil })
		own = parse(c.after)
		if got := fmt.Sprint(change()); err != nil || got != c.want {
			t.Errorf("%s: got %s and %v, want %s", name, got, err, c.want)
		}
	}
}
