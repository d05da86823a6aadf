package trash_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestTrashKeepsAVolumeWithADamagedRequest(t *testing.T) {
	for _, damage := range []string{
		"", "damaged", "null", "{}", `{"parameters":{}}`, `{"parameters":{"protocol":"nfs","keepDeleted":"7x"}}`,
		`{"parameters":{"protocol":"nfs","keepDelXted":"168h0m0s"}}`,
	} {
		t.Run(damage, func(t *testing.T) {
			e := rig.New(t)
			v := e.MustCreate(rig.KeptFor7d(rig.Request("a", volume.NFS)))
			d, err := e.Pool.Get(t.Context(), rig.Parent+"/a")
			rig.Must(t, err)
			rig.Must(t, errors.Join(e.Pool.Put(d.Name, "tarn:request", damage), e.Delete(t.Context(), v.ID)))
			e.Start()
			e.WantTrash("a")
			entry := e.Trashed("a")
			if !entry.Expires.IsZero() || entry.Deleted.IsZero() {
				t.Errorf("got %+v", entry)
			}
			_, err = e.Trash().Restore(t.Context(), entry)
			rig.WantKind(t, err, fault.Precondition, "tarn:request")
			stored, _ := d.Own("tarn:request")
			rig.Must(t, e.Pool.Put(entry.Dataset, "tarn:request", stored))
			e.MustPublish(rig.To(e.Restore("a").Volume.Volume, rig.NodeA))
		})
	}
}

// A mark from the past looks the same as a clock that is ahead by that much.
func TestTrashDistrustsAClockFarAhead(t *testing.T) {
	const week = 7 * 24 * time.Hour
	for ahead, want := range map[time.Duration][]string{week - time.Hour: {"a"}, week + time.Minute: nil, 2 * week: {"a"}, 520 * week: {"a"}} {
		e := rig.New(t)
		e.PutInTrash("a", 1)
		at := time.Now().Add(-ahead)
		mark := fmt.Sprintf(`{"at":%q,"until":%q}`, at.Format(time.RFC3339), at.Add(week).Format(time.RFC3339))
		rig.Must(t, e.Pool.Put(e.Trashed("a").Dataset, "tarn:deleted", mark))
		e.Start()
		e.WantTrash(want...)
	}
}
