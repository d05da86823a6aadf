package main

import (
	"cmp"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
)

func TestMigrateAcceptsTheNameOfAHost(t *testing.T) {
	cfg := config.Default()
	if err := cmp.Or(cfg.Parse("file", `mode: controller
hostName: a
hosts:
- {name: a, address: 192.0.2.10, pools: [{name: tank}]}
- {name: b, address: 192.0.2.11, pools: [{name: tank}]}
- {name: c, address: 192.0.2.12, replicationAddress: "[2001:DB8::12]", pools: [{name: tank}]}
- {name: d, address: 192.0.2.13, pools: [{name: vault}]}`), cfg.Complete()); err != nil {
		t.Fatal(err)
	}
	for to, want := range map[string]string{"B": "192.0.2.11", "c": "2001:db8::12", "d": "d", "e": "e", "192.0.2.11": "192.0.2.11", "": ""} {
		if got := replicationAddress(cfg, to); got != want {
			t.Errorf("--to %q selects %q, want %q", to, got, want)
		}
	}
}
