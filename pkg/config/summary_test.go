package config

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

func TestDifferencesFromTheDaemon(t *testing.T) {
	const (
		a, b  = "{name: a, parent: a/csi, addresses: 192.0.2.10}", "{name: b, parent: b/csi, addresses: 192.0.2.10}"
		pools = "pools: [" + a + ", " + b + "]\n"
		local = "kms: [{name: local, endpoint: /run/kms.sock}]\n"
	)
	// A process is the text of its file, followed by its flags.
	summary := func(process string) Summary {
		parts := strings.Split(process, "|")
		c, err := loadWithOrigin(t, append([]string{"--config", file(t, parts[0])}, parts[1:]...)...)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := json.Marshal(c.Summary())
		var s Summary
		if err != nil || json.Unmarshal(raw, &s) != nil || strings.Contains(string(raw), "192.0.2.10") {
			t.Fatalf("%s, %v", raw, err)
		}
		return s
	}
	for _, c := range []struct{ daemon, command, want string }{
		{pools + local, pools + local, ""},
		{pools, pools + local, "kms[local]"},
		{pools + local, pools, "kms[local]"},
		{pools, pools + "|--kms=local=/run/kms.sock", "kms[local]"},
		{pools + "|--kms=other=/run/other.sock", pools + local, "kms[local]"},
		{pools, strings.Replace(pools, "2.10", "2.11", 1), "pools[a]"},
		{pools, "pools: [" + b + ", " + a + "]", "pools"},
		{pools, pools + "iscsiOutage: 30m\ndirectory: {redirectPort: 861}\nlogLevel: debug", "directory.redirectPort iscsiOutage logLevel"},
		{pools + "topology: {zone: a}", pools + "topology: {zone: b}", "topology"},
		{pools + "iscsiOutage: 1800", pools + "# a comment\niscsiOutage: 30 min\nprotocols: both\ninstance: tarn", ""},
		{pools + "|--state-dir=/srv/tarn|--mode=controller|--key-service-port=19806", pools + "|--log-level=debug", ""},
	} {
		if got := strings.Join(summary(c.command).Differences(summary(c.daemon)), " "); got != c.want {
			t.Errorf("the daemon has %q and the command %q: %q, want %q", c.daemon, c.command, got, c.want)
		}
	}
	// An older daemon lacks keys.
	older := summary(pools)
	delete(older.Settings, "iscsiOutage")
	delete(older.Settings, "events")
	if got := summary(pools + "events: false").Differences(older); strings.Join(got, " ") != "events" {
		t.Errorf("an older daemon differs in %q", got)
	}
}

func TestNodeISCSIOutage(t *testing.T) {
	const node = "mode: node\nhosts: [{name: a, address: 192.0.2.10, pools: [{name: tank}]}]\n"
	for text, want := range map[string]time.Duration{
		"":                             time.Hour,
		"iscsiOutage: 30m":             30 * time.Minute,
		"protocols: nfs":               0,
		"directory: {iscsiOutage: 2h}": time.Hour,
		node + "iscsiOutage: 2m":       time.Hour,
		node + "iscsiOutage: 2m\ndirectory: {iscsiOutage: 1m}": 2 * time.Minute,
	} {
		c, err := loadText(t, text)
		if got, applies := c.NodeISCSIOutage(); err != nil || applies != (want > 0) || applies && got != want {
			t.Errorf("%q: %s, %t, %v; want %s", text, got, applies, err, want)
		}
	}
}
