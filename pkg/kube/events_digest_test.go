package kube

import (
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestADigestReportsAProblemAndItsRecovery(t *testing.T) {
	var d Digest
	w := newWorld(t)
	w.cfg.Findings = func() []Finding { return d.Findings(w.examine(), w.now) }
	w.bind("tank/pvc-1", "shop", "data")
	w.add("healthy")
	v := w.add("pvc-1", closed)
	w.after(0)
	w.after(eventDelay)
	if list := w.cfg.Findings(); len(list) != 1 {
		t.Errorf("the digest has more than the problem: %+v", list)
	}
	v.Conditions = nil
	w.after(time.Minute)
	w.want(t, "PersistentVolumeClaim shop/data NotExported x1", "PersistentVolumeClaim shop/data Recovered x1")
	if list := d.Findings(w.examine(), w.now.Add(recoveryTime)); len(list) > 0 {
		t.Errorf("the digest keeps %+v", list)
	}
}

func TestADigestLimitsVolumesButNotPools(t *testing.T) {
	w := newWorld(t)
	for i := range 2 * maxDigestVolumes {
		w.add(fmt.Sprint("pvc-", i), closed)
	}
	w.reconciled.Pools = append(w.reconciled.Pools, report.Pool{Name: "last", Condition: &volume.Condition{Severity: volume.Degraded, Reason: report.PoolDegraded}})
	if list := new(Digest).Findings(w.examine(), w.now); len(list) != maxDigestVolumes+1 || list[0].Reason != report.PoolDegraded {
		t.Errorf("got %+v", list)
	}
}
