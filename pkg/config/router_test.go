package config

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func TestRouterSettings(t *testing.T) {
	const own = "pools: [{name: a, parent: a/csi, addresses: [192.0.2.1]}]"
	router := func(pools string) string { return "mode: router\nrouter: {pools: [" + pools + "]}\n" }
	for text, want := range map[string]string{
		router(`{name: " a", hosts: "h, 2001:db8::1", zone: "z ", labels: {rack: 7, fast: yes}, cordoned: yes}`): "{a [h:9806 [2001:db8::1]:9806] map[fast:yes rack:7] z true}",

		router(""):                                             "router.pools is empty",
		router("{name: a}"):                                    `hosts of "a" is empty`,
		router("{name: a/b, hosts: [h]}"):                      "router.pools.name",
		router("{name: a, hosts: ['h:x']}"):                    "router.pools.hosts",
		router("{name: a, hosts: [h], zone: a b}"):             "router.pools.zone",
		router("{name: a, hosts: [h], labels: {k: 'a,b'}}"):    "router.pools.labels",
		router("{name: a, hosts: [h]}, {name: a, hosts: [i]}"): "given twice",
		router("{name: a, hosts: [h]}") + "retiredPools: [a]":  "both configured and retired",
		router("{name: a, hosts: [h]}") + own:                  "no pools of its own",
		"mode: controller\nrouter: {port: 9802}\n" + own:       "set directory.address",
	} {
		c := Default()
		err := cmp.Or(c.Parse("test", text), c.Complete())
		if got := fmt.Sprint(err, c.Routing.Pools); !strings.Contains(got, want) || (err == nil) != (want[0] == '{') {
			t.Errorf("%s\ngives %s, want %s", text, got, want)
		}
	}
}
