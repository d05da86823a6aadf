package isolate

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestPluginsThatBypassNetfilter(t *testing.T) {
	for _, c := range []struct{ link, settings, want string }{
		{"flannel.1", "", ""},
		{"vxlan.calico", "", ""},
		{"bpfin.cali", "", "Calico's"},
		{"ovn-k8s-mp0", "", "OVN-Kubernetes"},
		{"cilium_host", "", "Cilium"},
		{"cilium_host", `{"EnableIPv4Masquerade": true}`, "Cilium"},
		{"cilium_host", `{"EnableIPv4Masquerade": false, "EnableBPFMasquerade": false}`, "Cilium"},
		{"cilium_host", `{"EnableIPv4Masquerade": true, "EnableBPFMasquerade": false}`, ""},
		{"cilium_host", `{"EnableIPv6Masquerade": true, "EnableBPFMasquerade": false}`, ""},
		{"cilium_host", `{"EnableIPv6Masquerade": true, "EnableBPFMasquerade": true}`, "Cilium"},
		// Cilium up to 1.19
		{"cilium_host", `{"EnableHostLegacyRouting": true, "EnableBPFMasquerade": true}`, ""},
		{"cilium_host", `{"EnableHostLegacyRouting": false, "EnableBPFMasquerade": true}`, "Cilium"},
		// Cilium 1.20
		{"cilium_host", `{"UnsafeDaemonConfigOption": {"EnableHostLegacyRouting": true}, "EnableBPFMasquerade": true}`, ""},
		{"cilium_host", `{"UnsafeDaemonConfigOption": {"EnableHostLegacyRouting": false}, "EnableBPFMasquerade": true}`, "Cilium"},
	} {
		got := findBypass([]link{{name: "lo"}, {name: c.link}}, fstest.MapFS{ciliumSettings: {Data: []byte(c.settings)}})
		if plugin, _, _ := strings.Cut(got, " "); plugin != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
