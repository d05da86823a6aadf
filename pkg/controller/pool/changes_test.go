package pool

import (
	"context"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Calls between reconciles do not accumulate state.
func TestChangesAreTrackedOnlyDuringAReconcile(t *testing.T) {
	s, err := NewSet([]Config{{Name: "tank"}}, Options{Operation: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	v := &record.Volume{ID: volume.ID{Pool: "tank", Component: "v"}, Publications: map[string]record.Publication{"a": {NodeID: "a@192.0.2.21"}}}
	wantTracked := func(want int) {
		t.Helper()
		err := s.Change(op.Spec{What: "publish"}, v.ID).Do(t.Context(), func(context.Context) error {
			s.Publications().Update(v)
			return nil
		})
		pruned := s.published.Prune(func(volume.ID) bool { return false }) // it spares a tracked publication
		if got := len(s.modified.ids) + 1 - len(pruned); err != nil || got != want {
			t.Errorf("%d entries are tracked, want %d: %v", got, want, err)
		}
	}
	wantTracked(0)
	stop := s.TrackChanges()
	wantTracked(2)
	stop()
	wantTracked(0)
}
