package config

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func readReplication(t *testing.T, text string) (Config, error) {
	file := filepath.Join(t.TempDir(), "tarn.yaml")
	if err := os.WriteFile(file, []byte("mode: controller\npools: {name: tank, parent: tank/csi, addresses: 192.0.2.1}\n"+text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := Default()
	err := c.Read(file)
	c.normalize()
	err = cmp.Or(err, c.Complete())
	return c, err
}

func TestHostsCanShareTheirReplicationSettings(t *testing.T) {
	c, err := readReplication(t, "directory: {address: 9806}\nreplication: {hosts: 192.0.2.1, bandwidthBytes: 50Mi, standby: {host: '[2001:DB8::2]', pools: tank}}")
	if err != nil || c.Replication.BandwidthBytes != 50<<20 {
		t.Fatalf("got %+v, %v", c.Replication, err)
	}
	for address, want := range map[string]string{"192.0.2.1": "[[2001:db8::2]:9803] true false", "2001:db8::2": "[192.0.2.1:9803] false false"} {
		_, others := c.Replication.Split([]net.Addr{&net.IPNet{IP: net.ParseIP(address)}})
		if got := fmt.Sprint(others, c.Replication.StandbyOf("tank", others).IsValid(), c.Replication.StandbyOf("other", others).IsValid()); got != want {
			t.Errorf("%s has %s, want %s", address, got, want)
		}
	}
}

func TestInvalidReplication(t *testing.T) {
	for text, want := range map[string]string{
		"hosts: 192.0.2.2":           "set directory.address",
		"standby: {host: storage-2}": "write an address",
		"standby: {pools: other}":    "a configured pool",
		"standby: {interval: 1s}":    "from 10s",
		"bandwidthBytes: 50":         "such as 50Mi",
		"port: 0":                    "such as 9803",
	} {
		if _, err := readReplication(t, "replication: {"+text+"}"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s gives %v, want %q", text, err, want)
		}
	}
}

func TestOnlyAForgottenStandbyHostIsRecorded(t *testing.T) {
	for section, want := range map[string]bool{"interval: 5m": true, "pools: tank": true, "": false, "host: '', interval: 1h": false, "host: 192.0.2.2, pools: tank": false} {
		if c, err := readReplication(t, "directory: {address: 9806}\nreplication: {standby: {"+section+"}}"); err != nil || c.Origin.LacksStandbyHost != want {
			t.Errorf("%s: got %t, %v", section, c.Origin.LacksStandbyHost, err)
		}
	}
}
