package config

import (
	"net"
	"strings"
	"testing"
)

func TestOtherHosts(t *testing.T) {
	interfaces := []net.Addr{&net.IPNet{IP: net.ParseIP("192.0.2.1")}}
	const own, other = "192.0.2.1:9806", "192.0.2.2:9806"
	for name, c := range map[string]struct {
		directory         Directory
		replication, pair []string
		want              string
	}{
		"no directory":    {directory: Directory{Servers: []string{other}}},
		"one host":        {directory: Directory{Address: ":9806", Servers: []string{own}}},
		"servers":         {directory: Directory{Address: ":9806", Servers: []string{own, other}}, replication: []string{"192.0.2.9"}, want: other},
		"another port":    {directory: Directory{Address: ":9807", Servers: []string{own}}, want: own},
		"its own pool":    {directory: Directory{Address: ":9806", Pools: map[string][]string{"tank": {own, other}, "fast": {"192.0.2.9:9806"}}}, want: other},
		"a standby":       {directory: Directory{Address: ":9806"}, replication: []string{"192.0.2.1", "192.0.2.2"}, want: other},
		"a failover pair": {directory: Directory{Address: ":9806"}, pair: []string{"192.0.2.1", "192.0.2.2"}, want: other},
	} {
		cfg := Config{Directory: c.directory, Pools: []Pool{{Name: "tank"}}, Replication: Replication{Hosts: c.replication}}
		if got := strings.Join(cfg.OtherHosts(interfaces, c.pair), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
