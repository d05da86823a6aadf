package reconnect

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestEachArrivalOfAPoolIsContactedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var contacts atomic.Int32
		w := New(func(ctx context.Context, pool string) error {
			if pool == "tank" {
				contacts.Add(1)
			}
			<-ctx.Done() // a hung server delays neither Update nor the next contact
			return ctx.Err()
		}, quiet.Logger())
		defer w.Wait()
		for i, c := range []struct {
			status       directory.Status
			host, period string
			want         int32
		}{
			{directory.Located, "a", "1", 1},
			{directory.Located, "a", "1", 1},
			{directory.Nowhere, "", "", 1},
			{directory.Located, "b", "1", 2},
			{directory.Located, "b", "2", 3},
			{directory.Conflict, "a", "3", 3},
		} {
			l := directory.Location{Status: c.status, Report: directory.Report{Host: c.host, Import: c.period}}
			w.Update(t.Context(), directory.Locations{{Pool: "tank", Protocol: volume.NFS}: l, {Pool: "tank", Protocol: volume.ISCSI}: {Status: directory.Located}})
			if synctest.Wait(); contacts.Load() != c.want {
				t.Fatalf("step %d: %d contacts, want %d", i, contacts.Load(), c.want)
			}
		}
	})
}
