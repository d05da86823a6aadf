package kube

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestEvictionIsReportedOnceWithoutRecovery(t *testing.T) {
	w := newWorld(t)
	w.reconciled.Pools[0].Trash.Recent = []report.Eviction{{TrashEntry: report.TrashEntry{ID: "tank/a", UsedBytes: 10 << 30}}}
	w.after(0)
	w.after(eventDelay)
	w.reconciled.Pools[0].Trash.Recent = nil
	w.after(eventRepeatInterval)
	key := "Pod " + pod.Namespace + "/" + pod.Name + " TrashEvicted x1"
	if e := w.want(t, key)[key]; !strings.Contains(e.Message, "tank/a (no claim, 10Gi)") {
		t.Errorf("the event is %+v", e)
	}
}
