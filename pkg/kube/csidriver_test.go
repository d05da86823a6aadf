package kube

import (
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/sirupsen/logrus"
	logs "github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/status"
)

// cluster is a fake API server that returns a CSIDriver object or an error.
type cluster struct {
	code atomic.Int64
	spec atomic.Value
}

func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet || r.URL.Path != "/apis/storage.k8s.io/v1/csidrivers/"+driver {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	w.WriteHeader(int(c.code.Load()))
	_, _ = fmt.Fprintf(w, `{"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": %q}, "spec": %s}`, driver, c.spec.Load())
}

func (c *cluster) set(code int, spec string) {
	c.code.Store(int64(code))
	c.spec.Store(spec)
}

func watchDriver(t *testing.T, ephemeral bool) (*cluster, *DriverWatcher, *logs.Hook) {
	t.Helper()
	log, hook := logs.NewNullLogger()
	c := &cluster{}
	return c, NewDriverWatcher(DriverConfig{Driver: driver, Ephemeral: ephemeral, API: fakeClient(t, c), Log: log}), hook
}

// different returns the names of the incompatible fields.
func different(list []status.DriverField) (names []string) {
	for _, f := range list {
		if !f.IsCompatible() {
			names = append(names, f.Name)
		}
	}
	return names
}

func TestDifferencesAreSeenAndLogged(t *testing.T) {
	const persistent, both = `"volumeLifecycleModes": ["Persistent"]`, `"volumeLifecycleModes": ["Persistent", "Ephemeral"]`
	for _, c := range []struct {
		spec      string
		ephemeral bool
		want      []string
	}{
		{spec: `{}`},
		{spec: `{"attachRequired": true, "podInfoOnMount": false, "requiresRepublish": false, ` + persistent + `}`},
		{spec: `{"podInfoOnMount": true, "fsGroupPolicy": "None", "seLinuxMount": true, "storageCapacity": true}`},
		{spec: `{"attachRequired": false}`, want: []string{"attachRequired"}},
		{spec: `{"tokenRequests": [{"audience": "a"}], "requiresRepublish": true}`, want: []string{"requiresRepublish", "tokenRequests"}},
		{spec: `{` + both + `}`, want: []string{"volumeLifecycleModes"}},
		{spec: `{"volumeLifecycleModes": ["Ephemeral"], "podInfoOnMount": true}`, ephemeral: true, want: []string{"volumeLifecycleModes"}},
		{spec: `{"podInfoOnMount": true, ` + both + `}`, ephemeral: true},
		{spec: `{` + both + `}`, ephemeral: true, want: []string{"podInfoOnMount"}},
		{spec: `{"podInfoOnMount": true, ` + persistent + `}`, ephemeral: true, want: []string{"volumeLifecycleModes"}},
	} {
		server, w, log := watchDriver(t, c.ephemeral)
		server.set(http.StatusOK, c.spec)
		for range 2 {
			w.check(t.Context())
		}
		if got := different(w.Fields()); len(w.Fields()) != 5 || !slices.Equal(got, c.want) {
			t.Errorf("%s, ephemeral %t: %q of %v, want %q", c.spec, c.ephemeral, got, w.Fields(), c.want)
		}
		var logged []string
		for _, e := range log.AllEntries() {
			logged = append(logged, e.Data["field"].(string))
		}
		if !slices.Equal(logged, c.want) {
			t.Errorf("%s, ephemeral %t: the log has %q, want each once: %q", c.spec, c.ephemeral, logged, c.want)
		}
	}
}

// A missing or unreadable object is not reported as a mismatch.
func TestMissingObjectIsIgnored(t *testing.T) {
	for _, code := range []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusInternalServerError} {
		server, w, log := watchDriver(t, true)
		server.set(code, `{"attachRequired": false}`)
		w.check(t.Context())
		if len(w.Fields()) != 0 || len(log.AllEntries()) != 0 {
			t.Errorf("%d: %v, the log has %v", code, w.Fields(), log.AllEntries())
		}
	}
}

// The last result survives an API outage and is cleared when the object is deleted.
func TestTheObjectMayChange(t *testing.T) {
	server, w, log := watchDriver(t, false)
	for _, step := range []struct {
		code   int
		spec   string
		differ int
		logged int
	}{
		{http.StatusOK, `{"attachRequired": false}`, 1, 1},
		{http.StatusServiceUnavailable, `{}`, 1, 1},
		{http.StatusOK, `{}`, 0, 1},
		{http.StatusOK, `{"attachRequired": false}`, 1, 2},
		{http.StatusNotFound, `{}`, 0, 2},
	} {
		server.set(step.code, step.spec)
		w.check(t.Context())
		if differ, logged := len(different(w.Fields())), len(log.AllEntries()); differ != step.differ || logged != step.logged {
			t.Errorf("after %d %s: %d fields differ, %d were logged", step.code, step.spec, differ, logged)
		}
	}
	if e := log.LastEntry(); e == nil || e.Level != logrus.ErrorLevel || e.Data["has"] != "false" || e.Data["needs"] != "true" {
		t.Errorf("the log has %v", e)
	}
}
