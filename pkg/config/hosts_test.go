package config

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strconv"
	"strings"
	"testing"
)

const fiveHosts = `hosts:
- {name: A, address: 192.0.2.10, pools: [{name: tank, labels: {fast: "false"}}]}
- {name: b, address: "[2001:DB8::11]", directoryPort: 7000, pools: [{name: tank, parent: big/csi/, standbyEvery: 1h, zone: z}, {name: vault, chap: None}]}
- {name: c, address: 192.0.2.12, pools: [{name: safe}], failover: {disks: /dev/a, witness: 192.0.2.9}}
- {name: d, address: 192.0.2.13, pools: [{name: safe}], failover: {disks: /dev/b, nfsLocks: false}}
- {name: e, address: 198.51.100.1, pools: [{name: far}]}
`

func hostView(c Config) string {
	return fmt.Sprint(c.Pools, " ", c.Directory.Address, " ", c.Directory.Servers, c.Replication.Hosts, c.Replication.Standby)
}

func completed(t *testing.T, text string) Config {
	t.Helper()
	c := Default()
	if err := cmp.Or(c.Parse("file", text), c.Complete(), c.Complete()); err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return c
}

func TestEachHostDerivesItsSettingsFromTheList(t *testing.T) {
	const peers = " [192.0.2.10:9806 [2001:db8::11]:7000] [192.0.2.10 2001:db8::11] {2001:db8::11 [tank] 1h0m0s}"
	for own, want := range map[string]string{
		"a": "[{tank tank/csi [192.0.2.10] 3260 derived 0 false}] :9806" + peers,
		"b": "[{tank big/csi [2001:db8::11] 3260 derived 0 false} {vault vault/csi [2001:db8::11] 3260 none 0 false}] :7000" + peers,
		"c": "[{safe safe/csi [192.0.2.12] 3260 derived 0 false}] :9806 [192.0.2.12:9806 192.0.2.13:9806] [] { [] 0s}",
		"e\npools: [{name: far, parent: old/k8s, addresses: 192.0.2.1}]": "[{far old/k8s [192.0.2.1] 3260 derived 0 false}] :9806 [] [] { [] 0s}",
	} {
		if got := hostView(completed(t, fiveHosts+"mode: controller\nhostName: "+own)); got != want {
			t.Errorf("host %s has\n%s, want\n%s", own, got, want)
		}
	}
}

func TestNodesAndRoutersDeriveTheirPeersFromTheList(t *testing.T) {
	node := completed(t, fiveHosts+"mode: node\nnodeName: n\nnodeNetworks: 192.0.2.0/24")
	if got := fmt.Sprint(node.PortalHints, node.Directory.Pools["far"]); got != "[192.0.2.10 192.0.2.12 192.0.2.13] [198.51.100.1:9806]" {
		t.Errorf("the node has %s", got)
	}
	pools := completed(t, fiveHosts+"mode: router").Routing.Pools
	if got := fmt.Sprint(len(pools), pools[0]); got != "4 {tank [192.0.2.10:9806 [2001:db8::11]:7000] map[fast:false] z false}" {
		t.Errorf("the router has %s", got)
	}
}

func TestMistakesInTheListAreRefused(t *testing.T) {
	for _, c := range [][3]string{
		{"name: e,", "name: a,", "same name or address"},
		{"198.51.100.1", "192.0.2.10", "same name or address"},
		{"198.51.100.1", "nas.example", "write an address"},
		{"[2001:DB8::11]", "nas.lan", `hosts: b: address: "nas.lan"`},
		{"{name: far}", "", "pools is empty"},
		{"name: far", "name: far, standbyEvery: 1h", "no other host"},
		{"name: far", "name: tank, standbyEvery: 1h", "pools.standbyEvery is 1h0m0s on b and 1h0m0s on e"},
		{"name: far", "name: tank, zone: y", "another chap or zone"},
		{"1h", "1s", "from 10s"},
		{"chap: None", "parent: big/csi/x", "overlap"},
		{"disks: /dev/b,", "", "exactly two hosts"},
		{"name: d,", "name: d, inCluster: true,", "outside the cluster"},
		{"name: b,", "name: x,", "no entry for this host"},
		{"hosts:", "retiredPools: far\nhosts:", "retired"},
		{"hosts:", "pools: [{name: tank, parent: old/k8s, addresses: 192.0.2.1}]\nhosts:", "another parent"},
	} {
		if _, err := load(t, "--config", file(t, strings.Replace(fiveHosts, c[0], c[1], 1)), "--host-name", "b"); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%q: got %v", c, err)
		}
	}
}

// checkShared checks that a valid list survives its way to each host, and means the same there.
func checkShared(t *testing.T, list string) (isValid bool) {
	holder := Default()
	holder.Mode = Router
	if cmp.Or(holder.parse("file", list), holder.Complete()) != nil {
		return false
	}
	text, err := holder.SharedText()
	shared, parseErr := ParseShared(text)
	if err != nil || parseErr != nil || !reflect.DeepEqual(shared.Hosts.routing(), holder.Hosts.routing()) {
		t.Fatalf("%v, %v: %s became %s", err, parseErr, list, text)
	}
	for _, h := range holder.Hosts {
		part, err := shared.SharedTextFor(Controller, h.ID())
		joined := completed(t, "mode: controller\nsharedSettings: "+strconv.Quote(file(t, part)))
		if want := completed(t, text+"mode: controller\nhostName: "+strconv.Quote(h.Name)); err != nil || hostView(joined) != hostView(want) || joined.Origin.ListsHosts {
			t.Fatalf("%v: %s has %s, want %s", err, h.Name, hostView(joined), hostView(want))
		}
	}
	return true
}

func TestAHostsPartOfTheListMeansTheSame(t *testing.T) {
	random, valid := rand.New(rand.NewPCG(1, 2)), 0
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	for range 300 {
		list := "hosts:\n"
		for i := range 1 + random.IntN(4) {
			list += fmt.Sprintf("- {name: h%d, address: 192.0.2.%d, %s pools: [", i, i+1, pick("", "", "failover: {disks: /dev/a},"))
			for _, pool := range random.Perm(3)[:1+random.IntN(2)] {
				list += fmt.Sprintf("{name: p%d%s},", pool, pick("", "", "", ", standbyEvery: 1h", ", chap: none", ", labels: {lag: 0s}"))
			}
			list += "]}\n"
		}
		if checkShared(t, list) {
			valid++
		}
	}
	if valid < 30 {
		t.Errorf("only %d lists were valid", valid)
	}
}

func FuzzHosts(f *testing.F) {
	f.Add(fiveHosts)
	f.Fuzz(func(t *testing.T, list string) { checkShared(t, list) })
}

func TestAnOverriddenAccessRuleIsReported(t *testing.T) {
	shared := file(t, fiveHosts+"hostName: a\nnodeNetworks: 192.0.2.0/24")
	for own, want := range map[string]int{"": 0, "192.0.2.0/24": 0, "192.0.0.0/16": 1} {
		if got := completed(t, fmt.Sprintf("sharedSettings: %q\nnodeNetworks: %s", shared, own)).Warnings; len(got) != want {
			t.Errorf("%s: %q", own, got)
		}
	}
}
