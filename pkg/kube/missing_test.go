package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"
	"testing"
)

// pages answers each path with its JSON text.
type pages map[string]string

func (p pages) Get(_ context.Context, path string, into any) error {
	if p[path] == "" {
		return &Error{Code: http.StatusNotFound}
	}
	return json.Unmarshal([]byte(p[path]), into)
}

func TestMissingFrom(t *testing.T) {
	claim := func(driver, id string) string {
		return fmt.Sprintf(`{"spec":{"csi":{"driver":%q,"volumeHandle":%q},"capacity":{"storage":"2Gi"},"claimRef":{"namespace":"shop","name":%q}}}`, driver, id, path.Base(id))
	}
	snapshot := func(name string) string {
		return fmt.Sprintf(`{"spec":{"driver":"tarn","volumeSnapshotRef":{"namespace":"shop","name":%[1]q}},"status":{"snapshotHandle":"tank/same@%[1]s"}}`, name)
	}
	const volumes = "/api/v1/persistentvolumes?"
	api := pages{
		volumes + "limit=200":                `{"metadata":{"continue":"a&b"},"items":[` + claim("tarn", "tank/same") + "," + claim("tarn", "tank/new") + `]}`,
		volumes + "continue=a%26b&limit=200": `{"items":[` + claim("tarn", "tank/grown") + "," + claim("tarn", "tank2/x") + "," + claim("other", "tank/y") + `]}`,
	}
	want := []string{"claim shop/new is missing", "claim shop/grown has 1Gi instead of 2Gi"}
	for range 2 {
		got, err := MissingFrom(t.Context(), api, "tarn", "tank", map[string]int64{"tank/same": 2 << 30, "tank/grown": 1 << 30}, []string{"tank/same@old"})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
		api[contentsPath+"?limit=200"] = `{"items":[` + snapshot("old") + "," + snapshot("new") + `]}`
		want = append(want, "snapshot shop/new is missing")
	}
}
