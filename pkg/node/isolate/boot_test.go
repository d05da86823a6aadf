package isolate

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
)

func TestTheRecordForABootHasTheWholePolicy(t *testing.T) {
	network := netip.MustParsePrefix("192.0.2.0/24")
	want := policy{
		hosts: []netip.Prefix{netip.MustParsePrefix("2001:db8::10/128")}, allow: []netip.Prefix{network}, ports: []uint16{2049, 4420}, alwaysClosed: []uint16{4420},
		isHost: true, machineLinks: []string{"br0"}, sharedLinks: []string{"br1"}, nodes: []attachedNetwork{{"eth0", network}},
	}
	for field, value := range reflect.ValueOf(want).Fields() {
		if value.IsZero() {
			t.Errorf("the test lacks the field %s", field.Name)
		}
	}
	cfg := Config{Driver: "tarn", StateDir: t.TempDir()}
	if err := cfg.saveForBoot(want); err != nil {
		t.Fatal(err)
	}
	var r bootRecord
	if _, err := atomicfile.ReadRecord(cfg.bootFile(), &r); err != nil || r.Driver != "tarn" || !reflect.DeepEqual(r.policy(), want) {
		t.Errorf("got %+v, %v", r, err)
	}
}
