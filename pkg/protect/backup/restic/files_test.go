package restic

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"
)

func TestListedPathsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.StringMatching(`\.|([^/.]+/){0,3}[^/.]+`).Draw(t, "name")
		line := must(json.Marshal(map[string]string{"message_type": "node", "path": storedPath(name)}))
		if h, err := parseNode(string(line), new(Summary)); err != nil || h.Name != name {
			t.Fatalf("%s gives %v, %v", line, h, err)
		}
	})
}

func FuzzParseNode(f *testing.F) {
	f.Add(`{"message_type":"node","type":"file","path":"/data/a","size":3}`)
	f.Add(`{"message_type":"node","path":"/data/../../a"}`)
	f.Fuzz(func(t *testing.T, line string) {
		if h, _ := parseNode(line, new(Summary)); h != nil && !filepath.IsLocal(h.Name) {
			t.Fatalf("%s gives %q", line, h.Name)
		}
	})
}
