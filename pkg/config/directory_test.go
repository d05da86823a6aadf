package config

import (
	"slices"
	"strings"
	"testing"
)

func TestDirectoryAddressForms(t *testing.T) {
	for typed, want := range map[string]string{
		"9806": ":9806", ":7": ":7", "192.0.2.10": "192.0.2.10:9806", "LocalHost:7": "127.0.0.1:7", "::": "[::]:9806", "[2001:DB8::1]:7": "[2001:db8::1]:7",
	} {
		if c, err := load(t, "--pool=tank=tank/csi", "--address=192.0.2.10", "--directory-address= "+typed+" "); err != nil || c.Directory.Address != want {
			t.Errorf("%q gives %q, %v", typed, c.Directory.Address, err)
		}
	}
	c, err := load(t, "--mode=node", "--directory-server=NAS.example, 192.0.2.10 192.0.2.10:9806,[2001:db8::1]")
	if want := []string{"nas.example:9806", "192.0.2.10:9806", "[2001:db8::1]:9806"}; err != nil || !slices.Equal(c.Directory.Servers, want) || c.Directory.CertDir != "/var/lib/tarn/certs/node" {
		t.Errorf("got %+v, %v", c.Directory, err)
	}
}

func TestInvalidDirectorySettings(t *testing.T) {
	for _, line := range []string{
		"address: 70000", "address: nas", "servers: 9806", "servers: 192.0.2", "servers: a:0", "servers: https://a", `servers: ":9806"`, "certDir: certs", "pools: {a/b: [a, b]}", "pools: [a]",
		"redirectPort: 0", "nfsNetwork: 127.0.0.0/8", "nfsNetwork: 10.0.0.1/8", "nfsNetwork: 10.0.0.0/30", "nfsNetwork6: 10.0.0.0/8", "iscsiOutage: 25h",
	} {
		key, _, _ := strings.Cut(line, ":")
		if _, err := load(t, "--mode=node", "--config="+file(t, "directory:\n  "+line)); err == nil || !strings.Contains(err.Error(), "directory."+key+" is") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestDirectoryPools(t *testing.T) {
	pools := "--config=" + file(t, `directory: {pools: {" Pair": "A, b:7", pair: [a, c], other: [c, d], single: [e, "e:9806"], none: }}`)
	c, err := load(t, "--mode=node", pools)
	if want := []string{"c:9806", "d:9806", "a:9806", "b:7"}; err != nil || !slices.Equal(c.DirectoryServers(), want) || len(c.Directory.MovablePools()["pair"]) != 3 || len(c.Warnings) > 0 {
		t.Errorf("got %+v, %q, %v", c.Directory, c.Warnings, err)
	}
	if c, err := load(t, "--mode=node", pools, "--directory-server=f"); err != nil || len(c.DirectoryServers()) != 5 || len(c.Warnings) != 1 {
		t.Errorf("with servers: got %q, %q, %v", c.DirectoryServers(), c.Warnings, err)
	}
}

func TestInvalidSettingsOfARoutersNodes(t *testing.T) {
	for text, want := range map[string]string{
		"directory: {pools: {tank: [a, 192.0.2]}}":               `directory.pools.tank is "192.0.2"`,
		"keyService: {addresses: None}":                          "keyService.addresses",
		"{zoneFromLabel: yes, topology: {example.com/rack: r1}}": "the same prefix",
	} {
		if _, err := load(t, "--mode=node", "--config="+file(t, text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
