package kube

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// paddedAPI serves count objects in each collection, and honours the limit. padding returns the size of an object.
func paddedAPI(t *testing.T, count int, padding func(i int) int) *Client {
	c, _ := inMemory(t, func(w http.ResponseWriter, r *http.Request) {
		first, _ := strconv.Atoi(r.FormValue("continue"))
		limit, _ := strconv.Atoi(r.FormValue("limit"))
		end, next := min(first+limit, count), ""
		if end < count {
			next = strconv.Itoa(end)
		}
		var items []string
		for i := first; i < end; i++ {
			items = append(items, fmt.Sprintf(`{"metadata": {"name": "v%d", "annotations": {"a": "%s"}}, "spec": {"driver": "tarn", "csi": {"driver": "tarn", "volumeHandle": "a/v%[1]d"}},`+
				`"status": {"snapshotHandle": "a/v%[1]d@s"}}`, i, strings.Repeat("x", padding(i))))
		}
		fmt.Fprintf(w, `{"metadata": {"continue": %q}, "items": [%s]}`, next, strings.Join(items, ","))
	})
	return c
}

func TestListsOfLargeObjectsAreComplete(t *testing.T) {
	for name, c := range map[string]struct {
		count   int
		padding func(int) int
	}{
		"21 KiB each":           {200, func(int) int { return 21 << 10 }},
		"large in a later page": {204, func(i int) int { return i / 200 * (3 << 19) }},
	} {
		t.Run(name, func(t *testing.T) {
			api := paddedAPI(t, c.count, c.padding)
			pvNames, err1 := Cluster{api, "tarn"}.PVNames(t.Context())
			placements, err2 := Placements{api, "tarn"}.List(t.Context())
			missing, err3 := MissingFrom(t.Context(), api, "tarn", "a", nil, nil)
			must(t, errors.Join(err1, err2, err3))
			if len(pvNames) != c.count || len(placements) != c.count || len(missing) != 2*c.count {
				t.Errorf("got %d PersistentVolumes, %d placements and %d missing objects", len(pvNames), len(placements), len(missing))
			}
		})
	}
}

func TestAnOversizedObjectEndsAList(t *testing.T) {
	api := paddedAPI(t, 1, func(int) int { return maxResponseBytes })
	if _, err := (Cluster{api, "tarn"}).PVNames(t.Context()); !errors.Is(err, errTooLarge) {
		t.Errorf("got %v", err)
	}
}
