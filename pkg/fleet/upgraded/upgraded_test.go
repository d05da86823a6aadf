package upgraded

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/directory"
)

func TestAHostKeepsItsLastKnownVersionAcrossRestarts(t *testing.T) {
	path := filepath.Join(t.TempDir(), File)
	answers := map[string]directory.Answer{"new": {KnowsPublicationIDs: true}, "old": {}, "silent": {Err: errors.New("down")}}
	for _, step := range []struct{ a, b, pending string }{
		{"silent", "silent", "a b"},
		{"new", "old", "b"},
		{"silent", "silent", "b"},
		{"silent", "new", ""},
		{"silent", "silent", ""},
		{"old", "silent", "a"},
		{"silent", "silent", "a"},
	} {
		hosts, err := Open(path, []string{"a", "b"})
		a, b := answers[step.a], answers[step.b]
		a.Server, b.Server = "a", "b"
		if err := errors.Join(err, hosts.Update([]directory.Answer{a, b})); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(hosts.Pending(), " "); got != step.pending {
			t.Errorf("%+v: %q are pending", step, got)
		}
	}
}

func TestADamagedRecordProvesNoUpgrade(t *testing.T) {
	path := filepath.Join(t.TempDir(), File)
	if err := os.WriteFile(path, []byte(`["a", 1]`), 0o600); err != nil {
		t.Fatal(err)
	}
	if hosts, err := Open(path, []string{"a"}); err == nil || len(hosts.Pending()) != 1 {
		t.Errorf("%q are pending: %v", hosts.Pending(), err)
	}
}
