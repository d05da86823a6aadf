package replica_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/room"
)

// spare makes a host refuse more than a number of bytes. asked returns the sizes of all requests.
func (h *host) spare(bytes int64) (asked func() []int64) {
	var mu sync.Mutex
	var sizes []int64
	h.admit = func(size int64) error {
		mu.Lock()
		defer mu.Unlock()
		if sizes = append(sizes, size); size > bytes {
			return fault.New(fault.Exhausted, "free up space")
		}
		return nil
	}
	return func() []int64 {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(sizes)
	}
}

func TestRestoreIsRefusedUnlessAllItsStreamsFit(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.write("share", noise())
	a.snapshot("share@s")
	data := noise()
	a.write("share", data)
	streams := b.spare(1 << 40)
	a.sync()
	a.lose("share")
	a.must(a.pool.Sync(t.Context()))

	asked := a.spare(slices.Max(streams()))
	wantError(t, b.pool.Repairs().Restore(t.Context(), "share"), "lacks room for the data: free up space there")
	if len(asked()) != 1 {
		t.Errorf("streams have begun: %v", asked())
	}
	b.wantConcern("have vanished")
	a.spare(asked()[0])
	b.must(b.pool.Repairs().Restore(t.Context(), "share"))
	a.wantData("share", data)
}

func TestStandbySkipsOnlyTheStreamThatDoesNotFit(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("small")
	a.create("large")
	data := noise()
	a.write("large", data)
	b.spare(int64(len(data)) - 1)
	wantError(t, a.pool.Sync(t.Context()), "lacks room")
	b.wantData("small", "small")
	b.admit = nil
	a.sync()
	b.wantData("large", data)
}

func TestOnlyAMigrationMayTakeAllSpaceForItsSnapshots(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	if a.sync(); room.Purpose(a.purpose.Load()) != room.ForStandby {
		t.Errorf("a round has the purpose %d", a.purpose.Load())
	}
	if a.must(a.migrate(t.Context(), time.Hour)); room.Purpose(a.purpose.Load()) != room.ForRescue {
		t.Errorf("a migration has the purpose %d", a.purpose.Load())
	}
}
