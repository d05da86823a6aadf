package config

import (
	"fmt"
	"strings"
	"testing"
)

// listedHost is the start of the configuration of a host that shares its pool.
const listedHost = `mode: controller
hostName: a
hosts:
- {name: a, address: 192.0.2.1, pools: [{name: tank}]}
- {name: b, address: "2001:DB8::2", directoryPort: 7, pools: [{name: tank, standbyEvery: 1h}]}
- {name: c, address: 192.0.2.3, pools: [{name: other}]}
`

func TestTheListSetsThePortOfTheDirectory(t *testing.T) {
	for typed, want := range map[string]string{
		"": ":9806", "9806": ":9806", ":7": ":9806", "192.0.2.10": "192.0.2.10:9806", "LocalHost:7": "127.0.0.1:9806", "::": "[::]:9806", "[2001:DB8::1]:7": "[2001:db8::1]:9806",
	} {
		if c, err := load(t, "--config="+file(t, listedHost+"directory: {address: ' "+typed+" '}")); err != nil || c.Directory.Address != want {
			t.Errorf("%q gives %q, %v", typed, c.Directory.Address, err)
		}
	}
}

func TestEachMachineKnowsItsDirectories(t *testing.T) {
	host, hostErr := load(t, "--config="+file(t, listedHost))
	node, nodeErr := load(t, "--mode=node", "--config="+file(t, listedHost))
	const want = "[[2001:db8::2]:7] [192.0.2.1:9806 192.0.2.3:9806 [2001:db8::2]:7] [192.0.2.3:9806] <nil> <nil>"
	if got := fmt.Sprint(host.OtherHosts(), node.DirectoryServers(), node.Directory.HostsOf("other"), hostErr, nodeErr); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestInvalidDirectorySettings(t *testing.T) {
	for _, line := range []string{
		"address: 70000", "address: nas",
		"redirectPort: 0", "nfsNetwork: 127.0.0.0/8", "nfsNetwork: 10.0.0.1/8", "nfsNetwork: 10.0.0.0/30", "nfsNetwork6: 10.0.0.0/8", "iscsiOutage: 25h",
	} {
		key, _, _ := strings.Cut(line, ":")
		if _, err := load(t, "--mode=node", "--config="+file(t, listedHost+"directory:\n  "+line)); err == nil || !strings.Contains(err.Error(), "directory."+key+" is") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestInvalidSettingsOfARoutersNodes(t *testing.T) {
	for text, want := range map[string]string{
		"keyService: {addresses: None}":                          "keyService.addresses",
		"{zoneFromLabel: yes, topology: {example.com/rack: r1}}": "the same prefix",
	} {
		if _, err := load(t, "--mode=node", "--config="+file(t, text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
