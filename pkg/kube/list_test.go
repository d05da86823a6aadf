package kube

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

func TestListsHaveAllPages(t *testing.T) {
	const count = 1100
	api := fakeClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first, _ := strconv.Atoi(r.FormValue("continue"))
		limit, _ := strconv.Atoi(r.FormValue("limit"))
		end, next, kind := min(first+limit, count), "", ""
		if end < count {
			next = strconv.Itoa(end)
		}
		if strings.HasSuffix(r.URL.Path, "contents") {
			kind = "VolumeSnapshotContentList"
		}
		var items []string
		for i := first; i < end; i++ {
			items = append(items, fmt.Sprintf(`{"metadata": {"name": "v%d"}, "spec": {"driver": "tarn", "csi": {"driver": "tarn", "volumeHandle": "a/v%[1]d"}},`+
				`"status": {"snapshotHandle": "a/v%[1]d@s"}}`, i))
		}
		fmt.Fprintf(w, `{"kind": %q, "metadata": {"continue": %q}, "items": [%s]}`, kind, next, strings.Join(items, ","))
	}))
	pvNames, err1 := Cluster{api, "tarn"}.PVNames(t.Context())
	placements, err2 := Placements{api, "tarn"}.List(t.Context())
	missing, err3 := MissingFrom(t.Context(), api, "tarn", "a", nil, nil)
	must(t, errors.Join(err1, err2, err3))
	if len(pvNames) != count || len(placements) != count || len(missing) != 2*count {
		t.Errorf("got %d PersistentVolumes, %d placements and %d missing objects", len(pvNames), len(placements), len(missing))
	}
}
