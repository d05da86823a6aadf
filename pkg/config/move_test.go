package config

import (
	"fmt"
	"net"
	"testing"
)

func TestAListedHostKeepsOnlyItsOwnAddresses(t *testing.T) {
	for _, row := range []struct{ directory, own, want string }{
		{":9806", "192.0.2.11", "[192.0.2.11] [127.0.0.1:9806]"},
		{"10.0.0.1:9806", "10.0.0.1", "[192.0.2.10 192.0.2.11] [10.0.0.1:9806]"},
		{"", "192.0.2.11", "[192.0.2.10 192.0.2.11] []"},
	} {
		c := Config{Directory: Directory{Address: row.directory}, Pools: []Pool{{Addresses: []string{"192.0.2.10", "192.0.2.11"}}}}
		if row.directory != "" {
			c.Hosts = Hosts{{Name: "a"}}
		}
		err := c.keepOwnAddresses(func() ([]net.Addr, error) { return []net.Addr{&net.IPNet{IP: net.ParseIP(row.own)}}, nil })
		if got := fmt.Sprint(c.Pools[0].Addresses, c.DirectoryServers()); got != row.want || err != nil {
			t.Errorf("%+v: got %s, %v", row, got, err)
		}
	}
}

func TestAPathWithoutItsAddressIsKeptOrReported(t *testing.T) {
	links := []string{"192.0.2.10", "198.51.100.10"}
	listed := Hosts{{Name: "a", Address: links[0], Pools: []HostPool{{Name: "tank", Addresses: links, Multipath: true}}}}
	for name, row := range map[string]struct {
		hosts               Hosts
		own                 []Pool
		addresses, warnings int
	}{
		"the list":            {listed, nil, 2, 0},
		"paths only in pools": {Hosts{{Name: "a", Address: links[0], Pools: []HostPool{{Name: "tank"}}}}, []Pool{{Name: "tank", Addresses: links, Multipath: true}}, 1, 1},
		"an overridden list":  {listed, []Pool{{Name: "tank", Addresses: links}}, 1, 1},
	} {
		c := Config{Directory: Directory{Address: ":9806"}, HostName: "a", Hosts: row.hosts, Pools: row.own}
		if err := c.deriveFromHosts(); err != nil {
			t.Fatal(err)
		}
		err := c.keepOwnAddresses(func() ([]net.Addr, error) { return []net.Addr{&net.IPNet{IP: net.ParseIP(links[0])}}, nil })
		if err != nil || len(c.Pools[0].Addresses) != row.addresses || len(c.Warnings) != row.warnings {
			t.Errorf("%s gives %v with the warnings %q: %v", name, c.Pools[0].Addresses, c.Warnings, err)
		}
	}
}
