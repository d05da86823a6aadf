package controller_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestTrashKeepsAVolumeWithADamagedRequest(t *testing.T) {
	for _, damage := range []string{
		"", "damaged", "null", "{}", `{"parameters":{}}`, `{"parameters":{"protocol":"nfs","keepDeleted":"7x"}}`,
		`{"parameters":{"protocol":"nfs","keepDelXted":"168h0m0s"}}`,
	} {
		t.Run(damage, func(t *testing.T) {
			e := newEnv(t)
			v := e.create(keptFor7d(request("a", volume.NFS)))
			d, err := e.Pool.Get(t.Context(), parent+"/a")
			must(t, err)
			must(t, errors.Join(e.Pool.Put(d.Name, "tarn:request", damage), e.Delete(t.Context(), v.ID)))
			e.start()
			e.wantTrash("a")
			entry := e.trashed("a")
			if !entry.Expires.IsZero() || entry.Deleted.IsZero() {
				t.Errorf("got %+v", entry)
			}
			_, err = e.Trash().Restore(t.Context(), entry)
			wantKind(t, err, fault.Precondition, "tarn:request")
			stored, _ := d.Own("tarn:request")
			must(t, e.Pool.Put(entry.Dataset, "tarn:request", stored))
			e.publish(to(e.restore("a").Volume.Volume, nodeA))
		})
	}
}

// A mark from the past looks the same as a clock that is ahead by that much.
func TestTrashDistrustsAClockFarAhead(t *testing.T) {
	const week = 7 * 24 * time.Hour
	for ahead, want := range map[time.Duration][]string{week - time.Hour: {"a"}, week + time.Minute: nil, 2 * week: {"a"}, 520 * week: {"a"}} {
		e := newEnv(t)
		e.trash("a", 1)
		at := time.Now().Add(-ahead)
		mark := fmt.Sprintf(`{"at":%q,"until":%q}`, at.Format(time.RFC3339), at.Add(week).Format(time.RFC3339))
		must(t, e.Pool.Put(e.trashed("a").Dataset, "tarn:deleted", mark))
		e.start()
		e.wantTrash(want...)
	}
}

// discardDamaged removes the deleted volume "v" from the trash, where a damaged request puts it.
func (e *env) discardDamaged(property string) {
	e.t.Helper()
	if property == "tarn:request" {
		must(e.t, e.Trash().Discard(e.t.Context(), e.trashed("v")))
	}
}
