package lost

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestALossIsReportedOnceItIsConfirmed(t *testing.T) {
	expected := map[string]string{"tank/v": "shop/data", "tank/v@s": "shop/monday", "a foreign handle": "shop/old"}
	var answers map[string]bool
	now, asked := time.Now(), 0
	w := &Watcher{
		Expected: func(context.Context) (map[string]string, error) { return expected, nil },
		Find: func(_ context.Context, _ string, ids []string) (map[string]bool, error) {
			asked = len(ids)
			return answers, nil
		},
	}
	both := map[string]bool{"tank/v": true, "tank/v@s": true}
	for _, step := range []struct {
		what    string
		after   time.Duration
		deleted string
		answers map[string]bool
		asked   int
		want    string
	}{
		{what: "the start", answers: both, want: "{[] []}"},
		{what: "the first miss", after: Interval, answers: both, asked: 2, want: "{[] []}"},
		{what: "it was a race", after: Interval, answers: map[string]bool{"tank/v": false, "tank/v@s": false}, asked: 2, want: "{[] []}"},
		{what: "nothing is due", after: Interval, answers: both, want: "{[] []}"},
		{what: "the next hour", after: time.Hour, answers: both, asked: 2, want: "{[] []}"},
		{what: "a doubt confirms nothing", after: Interval, asked: 2, want: "{[] []}"},
		{what: "the second miss", after: Interval, answers: both, asked: 2, want: "{[shop/data (tank/v)] [shop/monday (tank/v@s)]}"},
		{what: "a doubt ends nothing", after: Interval, deleted: "tank/v@s", asked: 1, want: "{[shop/data (tank/v)] []}"},
		{what: "it is restored", after: Interval, answers: map[string]bool{"tank/v": false}, asked: 1, want: "{[] []}"},
		{what: "the pool is not open at a full check", after: time.Hour, asked: 1, want: "{[] []}"},
		{what: "that doubt does not wait for an hour", after: Interval, answers: both, asked: 1, want: "{[] []}"},
	} {
		now, answers, asked = now.Add(step.after), step.answers, 0
		delete(expected, step.deleted)
		if err := w.Check(t.Context(), now); err != nil || fmt.Sprint(w.Lost()) != step.want || asked != step.asked {
			t.Errorf("%s: got %v, %v after %d lookups, want %s after %d", step.what, w.Lost(), err, asked, step.want, step.asked)
		}
	}
}

func wantFound(e *rig.Env, pool string, ids []string, want map[string]bool) {
	e.T.Helper()
	if got, err := (Host{e.Service}).Find(e.T.Context(), pool, ids); err != nil || !maps.Equal(got, want) {
		e.T.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestAHostFindsWhatItsPoolHasLost(t *testing.T) {
	e, ctx := rig.New(t), t.Context()
	create := func(name string) volume.Volume { return e.MustCreate(rig.Request(name, volume.ISCSI)) }
	snapshot := func(name string, of volume.Volume) string {
		s, err := e.CreateSnapshot(ctx, name, of.ID, nil)
		rig.Must(t, err)
		return s.ID
	}
	kept, deleted, destroyed := create("kept"), create("deleted"), create("destroyed")
	intact, ofDeleted, pruned := snapshot("intact", kept), snapshot("outlives", deleted), snapshot("pruned", kept)
	rig.Must(t, e.Delete(ctx, deleted.ID))
	rig.Must(t, e.Reconcile(ctx))
	young := create("young") // no reconcile has listed it
	wantFound(e, "tank", []string{young.ID}, map[string]bool{young.ID: false})

	rig.Must(t, e.Pool.Destroy(ctx, rig.Parent+"/destroyed"))
	rig.Must(t, e.Pool.Destroy(ctx, rig.Parent+"/kept@pruned"))
	rig.Must(t, e.Reconcile(ctx))
	want := map[string]bool{kept.ID: false, intact: false, ofDeleted: false, destroyed.ID: true, pruned: true}
	wantFound(e, "tank", []string{kept.ID, intact, ofDeleted, destroyed.ID, pruned}, want)
	wantFound(e, "far", []string{"far/v", "far/v@s"}, map[string]bool{"far/v": false, "far/v@s": false})

	rig.Must(t, e.Pool.Create(ctx, zfs.Spec{Name: rig.Parent + "/.incoming/destroyed"})) // a restore has begun
	wantFound(e, "tank", []string{destroyed.ID}, map[string]bool{})
}

func TestAPoolThatMovesHasLostNothing(t *testing.T) {
	m := rig.NewMovableHost(t)
	ids := []string{"tank/v", "tank/v@s"}
	wantFound(m.Env, "tank", ids, map[string]bool{"tank/v": true, "tank/v@s": true})
	rig.Must(t, m.DrainPool(false))
	wantFound(m.Env, "tank", ids, map[string]bool{})
	m.CurrentImport.Store("")
	m.Pools().Find("tank").Locate()
	wantFound(m.Env, "tank", ids, map[string]bool{"tank/v": false, "tank/v@s": false})
}
