package config

import (
	"strings"
	"testing"
)

func TestARouterCannotDeliverImportFrom(t *testing.T) {
	shared, err := ParseShared("importFrom: [secret]\nhosts: [{name: a, address: 192.0.2.10, pools: [{name: tank}]}]")
	if err != nil || len(shared.ImportFrom) != 1 {
		t.Fatal(shared.ImportFrom, err)
	}
	if text, err := shared.SharedTextFor(Controller, "a"); err != nil || strings.Contains(text, "secret") {
		t.Errorf("the host stores %q (%v)", text, err)
	}
}
