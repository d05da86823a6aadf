package config

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// loadText loads a node's configuration from flags, or from the text of a file.
func loadText(t *testing.T, text string) (Config, error) {
	t.Helper()
	args := strings.Split(text, "|")
	if !strings.HasPrefix(text, "--") {
		args = []string{"--config", file(t, text)}
	}
	return load(t, append([]string{"--mode=node", "--node-name=w"}, args...)...)
}

func poolWith(more string) string {
	return "pools: [{name: t, parent: t/csi, addresses: [192.0.2.1], " + more + "}]"
}

func TestSpellingsGiveTheCanonicalConfiguration(t *testing.T) {
	for _, c := range []struct{ typed, canonical, warning string }{
		{"protocols: nfs", "protocols: [nfs]", ""},
		{"protocols: iSCSI, NFS nfs", "protocols: [iscsi, nfs]", ""},
		{"protocols: Both", "protocols: [nfs, iscsi]", ""},
		{"protocols: [iscsi, both]", "protocols: [iscsi, nfs]", ""},
		{"--protocols=both", "protocols: [nfs, iscsi]", ""},
		{"--reconcile-interval=0.125w", "reconcileInterval: 21h", ""},
		{"operationTimeout: 30", "operationTimeout: 30s", ""},
		{"iscsiOutage: 1 day", "iscsiOutage: 24h", ""},
		{`maxVolumesPerNode: "100"`, "maxVolumesPerNode: 100", ""},
		{"maxVolumesPerNode: 0x10", "maxVolumesPerNode: 16", ""},
		{"maxVolumesPerNode: 1_000", "maxVolumesPerNode: 1000", ""},
		{"ephemeral: {maxBytes: 20Gi, defaultBytes: 1e9}", "ephemeral: {maxBytes: 21474836480, defaultBytes: 1000000000}", ""},
		{`events: "False"`, "events: false", ""},
		{"logFormat: ' JSON '\n---\n", "logFormat: json", ""},
		{"\ufefflogFormat: json\r\nevents:\r\n", "logFormat: json", ""},
		{"httpAddress: localhost:9805", "httpAddress: 9805", ""},
		{"nodeAddresses:\n- [2001:db8::10]\n- '[2001:DB8:0::11]'\n-\n", "nodeAddresses: ['2001:db8::10', '2001:db8::11']", ""},
		{"pools: {name: t, parent: ' t/csi/', addresses: 192.0.2.1, chap: None, iscsiPort: '3260'}", poolWith("chap: none"), ""},
		{"pools: [&p {name: a, parent: t/a, addresses: [192.0.2.1]}, {<<: *p, name: b, parent: t/b}]",
			"pools: [{name: a, parent: t/a, addresses: [192.0.2.1]}, {name: b, parent: t/b, addresses: [192.0.2.1]}]", ""},
		{"--mode=Node|--address=[2001:db8::10]", "portalHints: ['2001:db8::10']", ""},
		{"--events=no|--operation-timeout=30|--protocols=NFS, iscsi", "events: false\noperationTimeout: 30s", ""},
		{"--ephemeral-max-bytes=1.5Gi|--topology=a=b, c = d", "ephemeral: {maxBytes: 1610612736}\ntopology: {a: b, c: d}", ""},

		{"maxVolumesPerNode: 0100", "maxVolumesPerNode: 100", ""},
		{"--max-volumes-per-node=0100", "maxVolumesPerNode: 100", ""},
		{"ephemeral: {maxBytes: 02000000000}", "ephemeral: {maxBytes: 2000000000}", ""},
		{poolWith("iscsiPort: 09260"), poolWith("iscsiPort: 9260"), ""},

		{"httpAddress: 0", "", "such as 9805"},
		{"otlpEndpoint: http://127.0.0.1:99999", "", "1 to 65535"},
	} {
		got, err := loadText(t, c.typed)
		want, wantErr := loadText(t, c.canonical)
		if err != nil || wantErr != nil {
			t.Errorf("%q: %v, %v", c.typed, err, wantErr)
			continue
		}
		if text := strings.Join(got.Warnings, "\n"); (text == "") != (c.warning == "") || !strings.Contains(text, c.warning) {
			t.Errorf("%q warns %q, want %q", c.typed, text, c.warning)
		}
		got.Warnings = nil
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%q: %s", c.typed, diff)
		}
	}
}

func TestTrailingBlankInANameIsKeptWithAWarning(t *testing.T) {
	c, err := loadText(t, "--pool=t=tank/csi |--address=192.0.2.1|--state-dir=/s ")
	if err != nil || c.Pools[0].Parent != "tank/csi " || c.StateDir != "/s " || len(c.Warnings) != 2 || !strings.Contains(c.Warnings[1], `write "tank/csi"`) {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestRefusalsNameKeyAndCorrectValue(t *testing.T) {
	for text, want := range map[string]string{
		"log_level: debug":                    `line 1: setting "log_level" is unknown: use logLevel`,
		"pool:\n\n- name: a":                  `line 1: setting "pool" is unknown: use pools`,
		"parent: tank/csi":                    "check its indentation",
		"operationTimeout: soon":              `operationTimeout is "soon"; it must be a duration such as 30s`,
		"mode:\u00a0node\n# c\nevents: no":    "no-break space in line 1",
		"events: maybe":                       "true or false",
		"logLevel: [a, b]":                    "logLevel is a list",
		"topology: zone=a":                    "KEY: VALUE",
		"nodeNetworks: ['']":                  "192.0.2.0/24",
		"ephemeral: {maxBytes: 10m}":          `ephemeral.maxBytes is "10m"`,
		poolWith("iscsiPort: 99999"):          `pools.iscsiPort is "99999"; it must be a port from 1 to 65535`,
		poolWith("iscsiPort: 03260"):          "write 3260, or 1712 to keep",
		"maxVolumesPerNode: 1.5":              `maxVolumesPerNode is "1.5"`,
		"ephemeral: {maxBytes: 2000000000.5}": `ephemeral.maxBytes is "2000000000.5"`,
		"httpAddress: 99999":                  "1 to 65535",
		"pools:\n\t- name: a":                 "tabs",
		"a\x00b":                              "UTF-8",
		strings.Repeat("0f", 32):              "the configuration is plain text",
		strings.Repeat("#\n", 1<<20):          "limit of 1024 KiB",
		strings.Repeat("a: 1\n", 1e4):         "already set in line 1",
	} {
		if _, err := loadText(t, text); fault.Kind(err) != fault.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %.300v, want %q", text, err, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, seed := range []string{other, "---", "pools: &a [*a]", "&a {<<: *a}", "? [a]\n: b", "events: !!int x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := load(t, "--config", file(t, text)); err != nil && fault.Kind(err) != fault.Invalid {
			t.Errorf("%q: %v", text, err)
		}
	})
}

func TestInvalidNetworkGetsASuggestion(t *testing.T) {
	for typed, want := range map[string]string{
		"nodeNetworks: 10.1.2.10/24":                "write 10.1.2.0/24, or 10.1.2.10/32 for only this address",
		"--node-network=2001:DB8::10/64":            "write 2001:db8::/64, or 2001:db8::10/128 for",
		"nodeNetworks: 10.1.0.0/255.255.0.0":        "write 10.1.0.0/16",
		"nodeNetworks: 10.1.2.10":                   "write 10.1.2.10/32",
		"directory: {nfsNetwork: 100.64.1.1/16}":    "such as 100.64.0.0/16",
		"directory: {nfsNetwork: 100.64.1.1/30}":    "such as 198.18.0.0/16",
		"directory: {nfsNetwork6: 'fd00:1::10/64'}": "such as fd00:1::/64",
	} {
		if _, err := loadText(t, typed); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", typed, err, want)
		}
	}
}
