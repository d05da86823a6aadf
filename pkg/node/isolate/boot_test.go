package isolate

import (
	"errors"
	"net/netip"
	"os"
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

func TestABootFindsEachReleaseButNoCopy(t *testing.T) {
	dir := t.TempDir() + "/tarn"
	for driver, stateDir := range map[string]string{"first": dir, "second": dir + "-nfs"} {
		if err := (Config{Driver: driver, StateDir: stateDir}).saveForBoot(policy{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.CopyFS(dir+".old", os.DirFS(dir)), os.WriteFile(dir+".tar", nil, 0o600), os.WriteFile(dir+"/isolation-damaged.json", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	list, err := readBootRecords(dir + "*")
	if len(list) != 2 || list[0].Driver != "first" || list[1].Driver != "second" || !atomicfile.IsDamaged(err) {
		t.Errorf("got %+v, %v", list, err)
	}
}
