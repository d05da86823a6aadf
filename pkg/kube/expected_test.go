package kube

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
)

func TestOnlySettledObjectsExpectData(t *testing.T) {
	const deleted = `"deletionTimestamp":"2026-01-01T00:00:00Z"`
	claim := func(name, driver, phase, metadata string) string {
		return fmt.Sprintf(`{"metadata":{%s},"spec":{"csi":{"driver":%q,"volumeHandle":"tank/%[3]s"},"claimRef":{"namespace":"shop","name":%[3]q}},"status":{"phase":%q}}`,
			metadata, driver, name, phase)
	}
	snapshot := func(name, driver string, isReady bool, metadata string) string {
		return fmt.Sprintf(`{"metadata":{%s},"spec":{"driver":%q,"volumeSnapshotRef":{"namespace":"shop","name":%[3]q}},"status":{"snapshotHandle":"tank/v@%[3]s","readyToUse":%t}}`,
			metadata, driver, name, isReady)
	}
	list := func(kind string, items ...string) string {
		return `{"kind":"` + kind + `List","items":[` + strings.Join(items, ",") + `]}`
	}
	api, want := map[string]string{}, map[string]string{"tank/bound": "shop/bound"}
	check := func() {
		t.Helper()
		if got, err := ExpectedData(t.Context(), clusterWith(t, http.StatusNotFound, api).API, "tarn"); err != nil || !maps.Equal(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
	api[volumesPath] = list("PersistentVolume", claim("bound", "tarn", "Bound", ""), claim("foreign", "other", "Bound", ""),
		claim("released", "tarn", "Released", ""), claim("available", "tarn", "Available", ""), claim("leaving", "tarn", "Bound", deleted))
	check()
	api[contentsPath] = list("VolumeSnapshotContent", snapshot("ready", "tarn", true, ""), snapshot("foreign", "other", true, ""), snapshot("new", "tarn", false, ""),
		snapshot("leaving", "tarn", true, deleted), snapshot("marked", "tarn", true, `"annotations":{"`+beingDeleted+`":"yes"}`))
	want["tank/v@ready"] = "shop/ready"
	check()
}
