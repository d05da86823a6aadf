package trash_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func takeManual(e *rig.Env, name string, ids ...string) error {
	_, err := e.Trash().TakeManual(e.T.Context(), trash.ManualRequest{Volumes: ids, Name: name, Keep: 48 * time.Hour})
	return err
}

func wantManual(e *rig.Env, want string) {
	e.T.Helper()
	list, err := e.Snapshots().Inventory(e.T.Context())
	var got []string
	for _, s := range list {
		if s.Given != "" {
			got = append(got, s.Volume+"@"+s.Given)
		}
	}
	if rig.Must(e.T, err); strings.Join(got, " ") != want {
		e.T.Errorf("the manual snapshots are %q, want %q", got, want)
	}
}

func TestAManualSnapshotOutlastsTheScheduleAndThenEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		e.MustCreate(rig.With(rig.Request("scheduled", "nfs"), "snapshots", "hourly=1"))
		e.MustCreate(rig.Request("plain", "iscsi"))
		rig.Must(t, takeManual(e, "before", "tank/scheduled", "tank/plain"))
		pass := func(hours int) {
			for range hours {
				time.Sleep(time.Hour)
				e.WriteData("scheduled", "nfs", "orders")
				rig.Must(t, e.Reconcile(t.Context()))
				e.Scheduler().Check(t.Context(), e.Pools().Find("tank"), time.Now())
			}
		}
		pass(47)
		wantManual(e, "tank/plain@before tank/scheduled@before")
		pass(3)
		wantManual(e, "")
	})
}

func TestAnInterruptedManualSnapshotIsOfAllVolumesOrOfNone(t *testing.T) {
	for step := 0; ; step++ {
		e := rig.New(t)
		ids := []string{e.MustCreate(rig.Request("a", "nfs")).ID, e.MustCreate(rig.Request("b", "nfs")).ID}
		e.Pool.CutAfter(step, errors.New("killed"))
		err := takeManual(e, "s", ids...)
		e.Pool.Heal()
		if again := takeManual(e, "s", ids...); again != nil || err == nil {
			rig.WantKind(t, again, fault.Exists)
		}
		if wantManual(e, "tank/a@s tank/b@s"); err == nil {
			return
		}
	}
}

func TestManualSnapshotsAreLimited(t *testing.T) {
	e := rig.New(t)
	id := e.MustCreate(rig.Request("a", "nfs")).ID
	for i := range record.MaxLabeled {
		rig.Must(t, takeManual(e, fmt.Sprintf("%0*d", record.MaxLabel, i), id))
	}
	rig.WantKind(t, takeManual(e, "more", id), fault.Exhausted, "limit")
}

func TestAFullPoolRefusesAManualSnapshot(t *testing.T) {
	e := rig.New(t)
	thin := e.MustCreate(rig.Request("thin", "nfs")).ID
	thick := e.MustCreate(rig.With(rig.Sized(rig.Request("thick", "nfs"), 600*rig.MiB, 0), "thin", "false")).ID
	rig.Must(t, e.Pool.Write(rig.Parent+"/thick", 500*rig.MiB))
	e.Pool.Resize(1000 * rig.MiB)
	rig.WantKind(t, takeManual(e, "s", thin, thick), fault.Exhausted, "free space")
	wantManual(e, "")
}
