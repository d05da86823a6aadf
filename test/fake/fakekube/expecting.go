package fakekube

import (
	"fmt"
	"net/http"
	"path"
	"strings"
)

// Expecting adds a bound PersistentVolume or a ready VolumeSnapshotContent for each ID to the lists of an API server. Their
// claims and VolumeSnapshots are in the namespace shop, and are named after the end of the ID.
func Expecting(other http.Handler, driver string, ids ...string) http.Handler {
	const contents = "/apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents"
	items, kinds := map[string][]string{}, map[string]string{contents: "VolumeSnapshotContentList", Volumes: "PersistentVolumeList"}
	for _, id := range ids {
		if _, name, isSnapshot := strings.Cut(id, "@"); isSnapshot {
			items[contents] = append(items[contents], fmt.Sprintf(
				`{"spec":{"driver":%q,"volumeSnapshotRef":{"namespace":"shop","name":%q}},"status":{"snapshotHandle":%q,"readyToUse":true}}`, driver, name, id))
		} else {
			items[Volumes] = append(items[Volumes], fmt.Sprintf(
				`{"spec":{"csi":{"driver":%q,"volumeHandle":%q},"claimRef":{"namespace":"shop","name":%q}},"status":{"phase":"Bound"}}`, driver, id, path.Base(id)))
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if list := items[r.URL.Path]; list != nil {
			_, _ = fmt.Fprintf(w, `{"kind":%q,"items":[%s]}`, kinds[r.URL.Path], strings.Join(list, ",")) // the client may have left
			return
		}
		other.ServeHTTP(w, r)
	})
}
