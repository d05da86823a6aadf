package kube

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// clusterWith serves objects by their path and continue token, and gives other requests a status.
func clusterWith(t *testing.T, status int, objects map[string]string) Cluster {
	c := fakeClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, exists := objects[strings.TrimPrefix(r.URL.Path, "/api/v1/")+r.FormValue("continue")]
		if !exists {
			w.WriteHeader(status)
		}
		io.WriteString(w, text)
	}))
	return Cluster{c, "tarn"}
}

func TestClusterReadsClaims(t *testing.T) {
	const claims, owned = "namespaces/shop/persistentvolumeclaims/", `{"metadata": {"name": %q, "uid": "1", "ownerReferences": [{"kind": "Pod", "name": "db-0"}]}}`
	c := clusterWith(t, http.StatusNotFound, map[string]string{
		claims + "data":      `{"metadata": {"uid": "1", "annotations": {"a": "b"}}}`,
		claims + "deleted":   `{"metadata": {"uid": "1", "deletionTimestamp": "2026-01-01T00:00:00Z"}}`,
		claims + "db-0-data": fmt.Sprintf(owned, "db-0-data"), claims + "data-db-0": fmt.Sprintf(owned, "data-db-0"),
	})
	const none = " map[] false"
	for name, want := range map[string]string{"data": "1 map[a:b] false", "db-0-data": "1 map[] true", "data-db-0": "1 map[] false", "deleted": none, "missing": none, "data?": none} {
		got, err := c.Claim(t.Context(), volume.Owner{Namespace: "shop", Claim: name})
		if err != nil || fmt.Sprint(got.UID, " ", got.Annotations, got.BelongsToPod) != want {
			t.Errorf("%s: got %+v, %v, want %s", name, got, err, want)
		}
	}
}

func TestClusterReadsPersistentVolumes(t *testing.T) {
	objects := map[string]string{}
	add := func(name, driver, policy, phase string) string {
		text := fmt.Sprintf(`{"metadata": {"name": %q}, "spec": {"csi": {"driver": %q, "volumeHandle": "a/v"}, "claimRef": {"namespace": "shop", "name": "data"}, "persistentVolumeReclaimPolicy": %q}, "status": {"phase": %q}}`, name, driver, policy, phase)
		objects["persistentvolumes/"+name] = text
		return text
	}
	objects["persistentvolumes"] = `{"metadata": {"continue": "2"}, "items": [` + add("kept", "tarn", "Retain", "Released") + "," + add("foreign", "other", "Retain", "Bound") + "]}"
	objects["persistentvolumes2"] = `{"items": [` + add("bound", "tarn", "Retain", "Bound") + "," + add("going", "tarn", "Delete", "Released") + "]}"
	c := clusterWith(t, http.StatusNotFound, objects)
	for name, want := range map[string]PV{"kept": {"kept", "a/v", true, ""}, "bound": {"bound", "a/v", false, "shop/data"}, "going": {"going", "a/v", false, ""}, "foreign": {}, "missing": {}, "": {}} {
		if got, err := c.PV(t.Context(), name); got != want || err != nil {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	if got, err := c.PVNames(t.Context()); fmt.Sprint(got) != "map[a/v:[kept bound going]]" || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestClusterTakesNoRefusalForAnAnswer(t *testing.T) {
	c := clusterWith(t, http.StatusForbidden, nil)
	var errs [4]error
	_, errs[0] = c.ID(t.Context())
	_, errs[1] = c.Claim(t.Context(), volume.Owner{Namespace: "shop", Claim: "data"})
	_, errs[2] = c.PV(t.Context(), "v")
	_, errs[3] = c.PVNames(t.Context())
	for i, err := range errs {
		if !errors.Is(err, fault.Unavailable) || !strings.Contains(err.Error(), "apply Tarn's chart") {
			t.Errorf("call %d: got %v", i, err)
		}
	}
	c = clusterWith(t, http.StatusConflict, map[string]string{"namespaces/kube-system": "{}"})
	if _, err := c.ID(t.Context()); err == nil {
		t.Error("a namespace without a UID identifies the cluster")
	}
	must(t, c.RecordEvent(t.Context(), Claim{Reference: Reference{Namespace: "shop", Name: "data"}}, ReasonRebound, "a repeated event"))
}
