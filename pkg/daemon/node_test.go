package daemon

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
)

// Each pool may have a network of its own. Nothing is sent to the portals.
func TestNodeIDNamesTheAddressesTowardsAllPortals(t *testing.T) {
	c := config.Config{NodeName: "node-1", PortalHints: []string{"fe80::1"}, // unroutable without a zone
		Pools: []config.Pool{{Addresses: []string{"127.0.0.1"}}, {Addresses: []string{"127.0.0.2"}}}}
	id, err := nodeID(c)
	if err != nil || !slices.Equal(id.Addresses, []netip.Addr{netip.MustParseAddr("127.0.0.1")}) {
		t.Errorf("%v, %v", id, err)
	}
	c.Pools = nil
	if id, err := nodeID(c); err == nil {
		t.Errorf("without a route the node is %v", id)
	}
}
