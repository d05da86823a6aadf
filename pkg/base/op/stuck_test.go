package op_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
)

// An overdue operation counts as stuck regardless of why its context ended.
func TestStuckOperationsAreCappedPerGroup(t *testing.T) {
	const most = 8
	for name, leave := range map[string]func(context.Context) (context.Context, context.CancelFunc){
		"own deadline": context.WithCancel,
		"caller's deadline": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, time.Second)
		},
		"caller hung up": func(ctx context.Context) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(ctx)
			time.AfterFunc(time.Second, cancel)
			return ctx, cancel
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				table := op.NewTable()
				dead := op.Spec{What: "read", Group: "pool dead", Timeout: time.Minute, Detached: name == "own deadline"}
				var stuck []*held
				for range most {
					ctx, cancel := leave(t.Context())
					defer cancel()
					stuck = append(stuck, hold(ctx, table, dead))
				}
				if err := table.Do(t.Context(), dead, nothing); err != nil {
					t.Errorf("before any deadline: %v", err)
				}
				time.Sleep(time.Hour)

				err := table.Do(t.Context(), dead, nothing)
				wantKind(t, err, fault.Unavailable)
				if !strings.Contains(err.Error(), "8 operations on pool dead") {
					t.Errorf("the message is %q", err)
				}
				for _, group := range []string{"pool well", ""} {
					if err := table.Do(t.Context(), op.Spec{Group: group}, nothing); err != nil {
						t.Errorf("group %q: %v", group, err)
					}
				}
				close(stuck[0].end)
				synctest.Wait()
				if err := table.Do(t.Context(), dead, nothing); err != nil {
					t.Errorf("after one has ended: %v", err)
				}
				for _, h := range stuck[1:] {
					close(h.end)
				}
			})
		})
	}
}

func TestStuckOperationsWithoutAGroupAreNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := op.NewTable()
		var all []*held
		for range 9 {
			all = append(all, hold(t.Context(), table, op.Spec{Timeout: time.Second}))
		}
		time.Sleep(time.Minute)
		if err := table.Do(t.Context(), op.Spec{}, nothing); err != nil {
			t.Error(err)
		}
		for _, h := range all {
			close(h.end)
		}
	})
}

func TestStuckVolumesStopOnlyThemselves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := op.NewTable()
		var all []*held
		stick := func(s op.Spec) {
			s.Group, s.Timeout = "pool tank", time.Second
			all = append(all, hold(t.Context(), table, s))
			time.Sleep(time.Minute)
		}
		for range 8 {
			stick(op.Spec{What: "read", Subject: "tank/read"})
		}
		for i := range 247 {
			stick(op.Spec{What: "detach", Keys: []string{fmt.Sprint("tank/", i)}})
		}
		for _, s := range []op.Spec{{What: "list"}, {Subject: "tank/well"}, {Keys: []string{"tank/well"}}} {
			s.Group = "pool tank"
			if err := table.Do(t.Context(), s, nothing); err != nil {
				t.Errorf("%+v: %v", s, err)
			}
		}
		wantRefusal := func(s op.Spec, text string) {
			t.Helper()
			if err := table.Do(t.Context(), s, nothing); fault.Kind(err) != fault.Unavailable || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want %q", err, text)
			}
		}
		wantRefusal(op.Spec{Group: "pool tank", Subject: "tank/read"}, "8 operations on tank/read are stuck, beginning with read")
		stick(op.Spec{Keys: []string{"tank/last"}})
		wantRefusal(op.Spec{Group: "pool tank", Subject: "tank/well"}, "256 operations on pool tank")
		for _, h := range all {
			close(h.end)
		}
	})
}
