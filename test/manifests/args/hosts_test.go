package args

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/manifests/render"
)

// The pods of these tests run on worker-1.
const (
	innerHost = "{name: worker-1, address: 192.0.2.10, inCluster: true, pools: {name: tank}}"
	outerHost = "{name: nas, address: 192.0.2.11, pools: [{name: tank, parent: big/csi, standbyEvery: 1m}, {name: far, zone: a}]}"
)

func listed(hosts ...string) string { return "pools: []\nhosts: [" + strings.Join(hosts, ", ") + "]\n" }

func TestEachPodDerivesItsSettingsFromHosts(t *testing.T) {
	objects := validChart(t, listed(innerHost, outerHost)+"nameSuffix: -b\nprotocols: nfs\nnodeNetworks: 192.0.2.0/24\n"+
		"ports: {directory: 2000, router: 2001}\ncontrollerConfig: {replication: {port: 2002}}")
	host, router, node := load(t, podOfKind(t, objects, "StatefulSet")), load(t, podOfKind(t, objects, "Deployment")), load(t, podOfKind(t, objects, "DaemonSet"))
	for want, got := range map[string][]any{
		"[{tank tank/csi [192.0.2.10] 3260 derived 0 false}]": {host.Pools},
		":2000 2001 /etc/tarn/key-service":                    {host.Directory.Address, host.Routing.Port, host.KeyService.Dir},
		"[192.0.2.10 192.0.2.11] 192.0.2.11":                  {host.Replication.Hosts, host.Replication.Standby.Host},
		"[192.0.2.10:2000 192.0.2.11:2000] 2002":              {router.Routing.Servers(), router.Replication.Port},
		"tarn-ca-b 19806 tarn-controller-b":                   {router.CASecret, router.KeyService.Port, router.KeyService.HostAccount},
		"[192.0.2.0/24] tarn-b":                               {router.NodeNetworks, router.Instance},
		"[192.0.2.10 192.0.2.11] [192.0.2.11:2000] true":      {node.PortalHints, node.Directory.Pools["far"], node.ZoneFromLabel},
	} {
		if fmt.Sprintln(got...) != want+"\n" {
			t.Errorf("got %v, want %s", got, want)
		}
	}
	for account, want := range map[string]bool{"tarn-router-b": true, "tarn-controller-b": false} {
		if got := rights(objects, account); slices.Contains(got, "patch secrets") != want || slices.Contains(got, "create tokenreviews") != want {
			t.Errorf("%s can %q", account, got)
		}
	}
}

// Whoever creates a Secret can request the token of any account in the namespace.
func TestWithHostsOnlyRoutersCreateSecrets(t *testing.T) {
	for _, protocol := range []string{"nfs", "iscsi", "nvme"} {
		objects := validChart(t, listed(innerHost)+"protocols: "+protocol)
		for account, want := range map[string]bool{"tarn-router": true, "tarn-controller": false, "tarn-node": false} {
			if got := rights(objects, account); slices.Contains(got, "create secrets") != want {
				t.Errorf("%s: %s can %q", protocol, account, got)
			}
		}
	}
}

func TestPodsAcceptTheExampleOfHosts(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(render.Chart(), "ci/hosts-values.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range podsOf(t, validChart(t, strings.ReplaceAll(string(text), "storage-1", "worker-1"))) {
		if c := load(t, p); len(c.Hosts) != 4 {
			t.Errorf("the %s has %+v", p.kind, c.Hosts)
		}
	}
}

// hostLists has values of `hosts`. The program reads them as a router does.
var hostLists = map[string]forms{
	"hosts: [{%s, pools: {name: a}}]": {`name: a.lan, address: "[2001:DB8::1]"|name: a, address: 192.0.2.1, routerPort: "99", inCluster: "no"`,
		`name: a|address: 192.0.2.1|name: a_b, address: 192.0.2.1|name: a, address: nas|name: a, address: 192.0.2.1, replicationAddress: b`},
	"hosts: {name: a, address: 192.0.2.1, pools: [%s]}": {`{name: a, chap: None, labels: {a: b}, cordoned: "yes"}|{name: 1a, parent: a/b/}`,
		`|{name: 1a}|{name: a}, {name: a, parent: b/c}|{name: a}, {name: b, parent: a/csi/b}|{name: a, standbyEvery: 5m}|{name: a, zone: a/b}`},
	"hosts: [{name: a, address: '2001:db8::1', pools: {name: a}}, {pools: {name: b}, %s}]": {`name: b, address: 192.0.2.2`,
		`name: a, address: 192.0.2.2|name: b, address: "2001:db8:0::1"|name: b, address: 192.0.2.2, failover: {sharedDisks: true}`},
	"hosts: [{name: a, address: 192.0.2.1, pools: [{name: a, chap: none, zone: a}, {name: b}]}, {name: b, address: 192.0.2.2, pools: [%s]}]": {
		`{name: a, chap: none}|{name: b, zone: b}|{name: a, standbyEvery: 1m}, {name: b, standbyEvery: 60}`,
		`{name: a, chap: derived}|{name: a, zone: b}|{name: a, standbyEvery: 1s}|{name: a, standbyEvery: 1m}, {name: b, standbyEvery: 2m}`},
	"hosts: [{name: a, address: 192.0.2.1, pools: {name: a}, failover: {sharedDisks: true, witness: 192.0.2.3}}, {name: b, address: 192.0.2.2, %s}]": {
		`pools: {name: a}, failover: {sharedDisks: true}`,
		`pools: {name: a}|pools: [{name: a}, {name: b}], failover: {sharedDisks: true}|pools: {name: a}, inCluster: true, failover: {sharedDisks: true}`},
	"protocols: [nfs, nvme]\nhosts: {name: a, address: 192.0.2.1, pools: [{name: a}, {name: b, %s}]}": {
		`nvmePort: 4421|addresses: [192.0.2.2, 192.0.2.3], multipath: "yes"`, `nvmePort: 0|nvmePort: 3260|addresses: [192.0.2.2, 192.0.2.1]`},
	"retiredPools: %s\nhosts: " + innerHost: {`old`, `tank`},
}

func TestChartAndProgramReadHostsAlike(t *testing.T) {
	for format, f := range hostLists {
		f.each(t, format, func(t *testing.T, text string, valid bool) {
			want, programErr := readConfig(t, "mode: router\n"+text)
			objects, chartErr := chart(t, "pools: []\n"+text)
			if wantVerdict(t, text, valid, programErr, chartErr); !valid {
				return
			}
			if got := load(t, podOfKind(t, objects, "Deployment")); fmt.Sprint(got.Hosts) != fmt.Sprint(want.Hosts) {
				t.Errorf("the chart changes %v to %v", want.Hosts, got.Hosts)
			}
		})
	}
}

// A class cannot change, so an installation with the value `defaults` keeps its parameter.
func TestEachInstallationIsSafeUnlessItOptsOut(t *testing.T) {
	const optOut = "nodeConfig: {isolation: {enabled: false}, iscsiOutage: 1m}\ncontrollerConfig: {closeParents: false, defaultKeepDeleted: 0}\n"
	for _, c := range []struct {
		values, trash string
		isSafe        bool
	}{
		{"", "", true},
		{listed(innerHost), "", true},
		{"defaults: 0.6", "7d", true},
		{"defaults: 0.4\nkmsProvider: {enabled: true}", "7d", true},
		{"defaults: 0.6\nnodeConfig: {isolation: {allow: 10.0.0.1}}\n" + storageClass(""), "", true},
		{optOut + "defaults: 0.6\ncommonParameters: {keepDeleted: 0s}", "0s", false},
	} {
		objects := validChart(t, c.values)
		node, host := load(t, podOfKind(t, objects, "DaemonSet")), load(t, podOfKind(t, objects, "StatefulSet"))
		for setting, isSafe := range map[string]bool{
			"isolation": node.Isolation.Enabled, "iscsiOutage": node.ISCSIOutage == time.Hour,
			"closeParents": host.CloseParents, "defaultKeepDeleted": host.DefaultKeepDeleted == 7*24*time.Hour,
		} {
			if isSafe != c.isSafe {
				t.Errorf("%s: %s is safe: %t", c.values, setting, isSafe)
			}
		}
		for _, o := range objects {
			if o.Text("kind") == "StorageClass" && o.Text("parameters", "keepDeleted") != c.trash {
				t.Errorf("%s: %s has %v", c.values, o, o["parameters"])
			}
		}
	}
}

func TestChartRefusesWhatWouldStopAPod(t *testing.T) {
	for _, c := range []struct{ values, want string }{
		{outside + "controllerConfig: {replication: {bandwidthBytes: 50}}", ""},
		{"nodeConfig: {zoneFromLabel: true, topology: {a.b/rack: a}}", "only the prefix"},
		{oneHost + "routerConfig:\n  " + onePool, "no pools of its own"},
		{"ports: {node: 19809}", "ports.node and ports.registrar"},
		{"ports: {router: 9806}", ""},
		{listed(innerHost) + "ports: {router: 9806}", "ports.directory and ports.router"},
		{listed("{name: a, address: 192.0.2.1, inCluster: true, directoryPort: 2000, pools: {name: a}}"), "ports.directory"},
		{"replication: {hosts: 192.0.2.11}", "controllerConfig.replication"},
		{"directory: {iscsiOutage: 1h}", "nodeConfig.directory.iscsiOutage"},
		{"nodeConfig: {hosts: " + innerHost + "}", "use hosts"},
		{"defaults: '0.5'", `"0.6"`},
	} {
		if _, err := chart(t, c.values); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.values, err, c.want)
		}
	}
}

func TestRoutersShareTheNVMeAuthenticationWithOutsideHosts(t *testing.T) {
	objects := validChart(t, listed(innerHost)+"protocols: nvme\ncontrollerConfig: {nvmeAuthentication: None}")
	if text, err := load(t, podOfKind(t, objects, "Deployment")).SharedText(); err != nil || !strings.Contains(text, "nvmeAuthentication: none") {
		t.Errorf("the shared settings are %s: %v", text, err)
	}
}
