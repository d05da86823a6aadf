package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestExceptionsOfTheIsolation(t *testing.T) {
	for text, want := range map[string]string{
		`enabled: true, allow: ["10.0.0.7, [2001:DB8::1]", 10.1.0.0/16]`: "[10.0.0.7/32 2001:db8::1/128 10.1.0.0/16] <nil> []",
		`enabled: false, allow: 10.0.0.7`:                                "has no effect",
		`allow: 10.0.0.7/24`:                                             "write 10.0.0.0/24, or 10.0.0.7/32",
		`allow: backup`:                                                  "must be an address or a network",
		`allow: "::ffff:10.0.0.7"`:                                       "must be an address or a network",
	} {
		c := Default()
		if err := c.Parse("tarn.yaml", "mode: node\nnodeName: n\nisolation: {"+text+"}"); err != nil {
			t.Fatal(err)
		}
		err := c.Complete()
		allowed, _ := c.Isolation.Allowed()
		if got := fmt.Sprint(allowed, err, c.Warnings); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
