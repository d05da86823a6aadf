package config

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func TestRouterSettings(t *testing.T) {
	const own = "pools: [{name: a, parent: a/csi, addresses: [192.0.2.1]}]"
	router := func(pools string) string {
		return "mode: router\nhosts: [{name: h, address: '2001:DB8::1', pools: [" + pools + "]}]\n"
	}
	for text, want := range map[string]string{
		router(`{name: " a", zone: "z ", labels: {rack: 7, fast: " yes"}, cordoned: yes}`): "{a [[2001:db8::1]:9806] map[fast:yes rack:7] z true}",

		"mode: router":                            "needs the list of hosts",
		router("{name: a, zone: a b}"):            "pools.zone",
		router("{name: a, labels: {k: 'a,b'}}"):   "pools.labels",
		router("{name: a}") + "retiredPools: [a]": "is retired",
		router("{name: a}") + own:                 "no pools of its own",
	} {
		c := Default()
		err := cmp.Or(c.Parse("test", text), c.Complete())
		if got := fmt.Sprint(err, c.Routing.Pools); !strings.Contains(got, want) || (err == nil) != (want[0] == '{') {
			t.Errorf("%s\ngives %s, want %s", text, got, want)
		}
	}
}
