package detached

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

func anHourOfWork(ctx context.Context, _ *backup.Pin, progress backup.Progress) (backup.Result, error) {
	progress(admin.Progress{Text: "halfway"})
	select {
	case <-time.After(time.Hour):
	case <-ctx.Done():
	}
	return backup.Result{Backups: make([]backup.Row, 1)}, ctx.Err()
}

// glance follows a restore for a second.
func glance(t *testing.T, rs *Restores, key string, work Work) (last string, r backup.Result, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	r, err = rs.Follow(ctx, key, work, func(p admin.Progress) { last = p.Text })
	return last, r, err
}

func begin(t *testing.T, rs *Restores, key string) {
	t.Helper()
	if last, _, err := glance(t, rs, key, anHourOfWork); last != "halfway" || !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("%s: progress %q, error %v", key, last, err)
	}
}

func TestAResultIsReleasedOrExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := New(t.Context())
		for _, key := range []string{"read", "read", "forgotten"} {
			begin(t, rs, key)
		}
		time.Sleep(2 * time.Hour)
		if _, r, err := glance(t, rs, "read", nil); err != nil || len(r.Backups) != 1 || len(rs.List()) != 2 {
			t.Fatal(r, err, rs.List())
		}
		if rs.Release("read"); len(rs.List()) != 1 {
			t.Fatal(rs.List())
		}
		time.Sleep(resultLife)
		if _, _, err := glance(t, rs, "forgotten", nil); !errors.Is(err, fault.NotFound) {
			t.Fatal(err)
		}
	})
}

func TestRestoresAreLimitedAndEndWithTheDaemon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		rs, start := New(ctx), time.Now()
		for i := range maxRunning {
			begin(t, rs, fmt.Sprint(i))
		}
		if _, _, err := glance(t, rs, "further", anHourOfWork); !errors.Is(err, fault.Exhausted) {
			t.Error(err)
		}
		stop()
		rs.Wait()
		if _, _, err := glance(t, rs, "late", anHourOfWork); !errors.Is(err, fault.Unavailable) || time.Since(start) > time.Minute {
			t.Error(err, time.Since(start))
		}
	})
}
