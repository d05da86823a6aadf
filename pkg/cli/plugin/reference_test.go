package plugin

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestGeneratedNamesAreNeverClaims(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.SampledFrom([]string{"", "tank/", "tank/csi/"}).Draw(t, "prefix") + rapid.StringMatching(generatedName.String()).Draw(t, "name")
		if r, err := parseReference(text, "shop"); err != nil || r.text != text || r.name.Claim != "" {
			t.Fatal(r, err)
		}
	})
}

func FuzzReference(f *testing.F) {
	f.Add("pvc/data")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := parseReference(text, "shop")
		if err == nil && (r.text == "" || r.name.Claim != "" && r.name.Namespace != "shop" && !strings.HasPrefix(text, r.name.Namespace+"/")) {
			t.Error(r)
		}
	})
}
