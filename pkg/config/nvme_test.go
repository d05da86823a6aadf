package config

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func TestNVMeSettings(t *testing.T) {
	const pools = "pools: [{name: a, parent: tank/a, addresses: [192.0.2.1]}, {name: b, parent: tank/b, %s}]\n"
	const same, other, nvme = "addresses: [192.0.2.1]", "addresses: [192.0.2.2]", "protocols: both, NVMe\n"
	for _, c := range []struct{ pool, more, want string }{
		{same, "", ""},
		{other, nvme, ""},
		{same + ", nvmePort: 4421", nvme + "nvmeAuthentication: None", ""},
		{same, nvme, `where pool "a" serves nvme`},
		{other + ", nvmePort: 3260", nvme, `where pool "b" serves iscsi`},
		{other, "nvmeAuthentication: optional", "required or none"},
		{other, nvme + "instance: " + strings.Repeat("a", 100), "use iSCSI"},
	} {
		cfg, text := Default(), fmt.Sprintf(pools, c.pool)+c.more
		err := cmp.Or(cfg.parse("tarn.yaml", text), cfg.Complete())
		if !strings.Contains(fmt.Sprint(err), cmp.Or(c.want, "<nil>")) {
			t.Errorf("%s\ngot %v, want %q", text, err, c.want)
		}
		if got := cfg.AuthenticatesNVMe(); got == strings.Contains(text, "None") {
			t.Errorf("%s\nauthentication is %t", text, got)
		}
	}
}

// Hosts compare only the settings that both report.
func TestHostsCompareTheirNVMeAuthentication(t *testing.T) {
	for value, want := range map[string]string{"": "required", "required": "required", "none": "none"} {
		c := Config{Protocols: []string{"nvme"}, NVMeAuthentication: value}
		if got := c.Identity(Pool{}, nil)["nvmeAuthentication"]; got != want {
			t.Errorf("%q is reported as %q, want %q", value, got, want)
		}
	}
}
