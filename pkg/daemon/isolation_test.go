package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

func TestIsolationCoversEachKnownServer(t *testing.T) {
	c := config.Default()
	c.PortalHints = []string{"192.0.2.1"}
	c.Pools = []config.Pool{{Addresses: []string{"192.0.2.4"}, ISCSIPort: 3261}}
	c.Directory.Pools = map[string][]string{"tank": {"192.0.2.8:9806"}}
	c.Hosts = config.Hosts{{Address: "192.0.2.8", ReplicationAddress: "2001:db8::5", Pools: []config.HostPool{{Addresses: []string{"192.0.2.9"}, ISCSIPort: 3263}}}}
	got := fmt.Sprint(withTarget(configuredServers(c), attach.Target{Server: "2001:db8::6", Portals: []string{"192.0.2.7:3262"}}))
	const want = "{[192.0.2.1 192.0.2.4 192.0.2.8 2001:db8::5 192.0.2.9 198.18.0.0/16 2001:2::/64 2001:db8::6 192.0.2.7] [2049 3260 3261 3263 3262] []}"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestLocalOnlyEndsTheRulesOfABoot(t *testing.T) {
	c := config.Default()
	c.LocalOnly, c.StateDir = true, t.TempDir()
	file := filepath.Join(c.StateDir, "isolation-"+c.DriverName+".json")
	d := &daemon{cfg: c, log: quiet.Logger()}
	if err := errors.Join(os.WriteFile(file, []byte("{}"), 0o600), d.startIsolation(t.Context(), nil, nil)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the next boot finds the earlier rules: %v", err)
	}
}

func TestNVMePortsAreClosedWithoutTheIsolation(t *testing.T) {
	c := config.Default()
	c.Protocols, c.Pools = []string{"nvme"}, []config.Pool{{NVMePort: 4421}}
	c.Hosts = config.Hosts{{Pools: []config.HostPool{{NVMePort: 4422}}}}
	s := withTarget(configuredServers(c), attach.Target{NQN: "nqn.2026-01.example", Portals: []string{"192.0.2.7:4423"}})
	if got, want := fmt.Sprint(s.AlwaysClosed), "[4420 4421 4422 4423]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
