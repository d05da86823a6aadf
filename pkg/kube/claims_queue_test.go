package kube

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestAQueueRepeatsOnlyUnsettledVolumes(t *testing.T) {
	w := newTracked(t)
	w.addFor("pvc-1", "old", "data")
	w.addFor("pvc-2", "old", "logs")
	q := NewClaimQueue(w)
	take := func(after time.Duration, limit int, id string) report.Entry {
		t.Helper()
		due := q.Take(w.now.Add(after), limit)
		if len(due) != 1 || due[0].ID != id {
			t.Fatalf("got %+v, want %s", due, id)
		}
		return due[0]
	}
	first := take(0, 1, "tank/pvc-1")
	take(0, 2, "tank/pvc-2")
	if err := q.Settle(t.Context(), w.now, first, shopData); err != nil || len(w.bindings) != 1 {
		t.Fatal(w.bindings, err)
	}
	take(shortClaimInterval, 2, "tank/pvc-2")
}
