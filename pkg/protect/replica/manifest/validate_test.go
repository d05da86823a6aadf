package manifest

import (
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// valid is in the format that hosts exchange.
const valid = `{"round":".round.0123abcd.1","taken":"2026-01-01T00:00:00Z","parent":{"atime":"off"},"volumes":[{"uuid":"0123456789abcdef0123456789abcdef",
"name":"share","properties":{"tarn:name":"x","tarn:uuid":"0123456789abcdef0123456789abcdef","refquota":"1"},
"snapshots":[{"guid":"7","name":"daily","required":true,"properties":{"tarn:size":"1"}},{"guid":"8","name":".round.0123abcd.1"}]}]}`

func parse(text string) (m Manifest, err error) {
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return m, err
	}
	return m, m.Validate()
}

func TestValidate(t *testing.T) {
	if _, err := parse(valid); err != nil {
		t.Fatal(err)
	}
	for old, replacements := range map[string][]string{
		"share":     {"../other", "", "a/b", "share@s", ".diverged.share.1", ".tombstones", ".tombstones/a/b"},
		"refquota":  {"mountpoint", "sharenfs", "keylocation", "-r:x", "tarn:replaces"},
		"atime":     {"tarn:driver", "tarn:role", "mountpoint"},
		"daily":     {"a%b", "a,b", "a/b", ".round.0123abcd.1"},
		"tarn:size": {"exec"},
		"volumes":   {"unknown"},
		"snapshots": {"unknown"},
		`"7"`:       {`"8"`, `"7@"`},
		"0123abcd":  {"0123abce", "../"},
		"456789":    {"456780"},
	} {
		for _, replacement := range replacements {
			if _, err := parse(strings.Replace(valid, old, replacement, 1)); !errors.Is(err, fault.Invalid) {
				t.Errorf("%q instead of %q gives %v", replacement, old, err)
			}
		}
	}
}

func checkConfined(t *testing.T, text string) {
	m, err := parse(text)
	for _, v := range m.Volumes {
		name := strings.TrimPrefix(v.Name, record.TombstoneDir+"/")
		if err == nil && (strings.ContainsAny(name, "/@#%") || strings.Trim(name, ".") == "" || !v.IsCurrentAt(v.Snapshots[len(v.Snapshots)-1].GUID)) {
			t.Fatalf("this manifest is accepted: %s", text)
		}
	}
}

func TestDamagedManifestsStayBelowTheParent(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 3000 {
		text := []byte(valid)
		text[random.IntN(len(text))] = "/@#%.0a"[random.IntN(7)]
		checkConfined(t, string(text))
	}
}

func FuzzManifest(f *testing.F) {
	f.Add(valid)
	f.Fuzz(checkConfined)
}

func TestReceivedPropertiesDoNotStartToCount(t *testing.T) {
	properties := map[string]zfs.Property{}
	for _, name := range []string{"tarn:node.a", "tarn:fsid", "tarn:content", "tarn:name", "sharenfs"} {
		properties[name] = zfs.Property{Value: "{}", Source: "received"}
	}
	if got := PropertiesOf(zfs.NewDataset("tank/csi/v", properties)); !maps.Equal(got, map[string]string{"tarn:name": "{}"}) {
		t.Errorf("the copy gets %v", got)
	}
}
