package kube

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"testing"
)

const volumesPath, contentsPath = "persistentvolumes", "/apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents"

func TestMissingFrom(t *testing.T) {
	claim := func(driver, id string) string {
		return fmt.Sprintf(`{"spec":{"csi":{"driver":%q,"volumeHandle":%q},"capacity":{"storage":"2Gi"},"claimRef":{"namespace":"shop","name":%q}}}`, driver, id, path.Base(id))
	}
	snapshot := func(name string) string {
		return fmt.Sprintf(`{"spec":{"driver":"tarn","volumeSnapshotRef":{"namespace":"shop","name":%[1]q}},"status":{"snapshotHandle":"tank/same@%[1]s"}}`, name)
	}
	api := map[string]string{
		volumesPath:         `{"metadata":{"continue":"a&b"},"items":[` + claim("tarn", "tank/same") + "," + claim("tarn", "tank/new") + `]}`,
		volumesPath + "a&b": `{"items":[` + claim("tarn", "tank/grown") + "," + claim("tarn", "tank2/x") + "," + claim("other", "tank/y") + `]}`,
	}
	want := []string{"claim shop/new is missing", "claim shop/grown has 1Gi instead of 2Gi"}
	for range 2 {
		got, err := MissingFrom(t.Context(), clusterWith(t, http.StatusNotFound, api).API, "tarn", "tank", map[string]int64{"tank/same": 2 << 30, "tank/grown": 1 << 30}, []string{"tank/same@old"})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
		api[contentsPath] = `{"kind":"VolumeSnapshotContentList","items":[` + snapshot("old") + "," + snapshot("new") + `]}`
		want = append(want, "snapshot shop/new is missing")
	}
}
