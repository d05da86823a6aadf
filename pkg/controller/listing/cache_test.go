package listing

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const parent = "tank/csi"

// counter is a pool that counts its listings.
type counter struct {
	children, snapshots int
	// during is called in each listing of children.
	during func()
	err    error
}

func (z *counter) Children(context.Context, string) ([]zfs.Dataset, error) {
	z.children++
	if z.during != nil {
		z.during()
	}
	return []zfs.Dataset{{Name: parent + "/v"}}, z.err
}

func (z *counter) Snapshots(context.Context, string) ([]zfs.Dataset, error) {
	z.snapshots++
	ours := zfs.NewDataset(parent+"/v@ours", map[string]zfs.Property{volume.PropName: {Value: `"ours"`, Source: "local"}})
	return []zfs.Dataset{ours, {Name: parent + "/v@hourly"}}, nil
}

// rig is a cache that has listed its pool after one event.
type rig struct {
	*Cache
	t     *testing.T
	pool  *counter
	queue []zfs.Event
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, pool: &counter{}, queue: []zfs.Event{{ID: "first"}}}
	r.Cache = New(r.pool, parent)
	r.want("the first pass", 0, everything)
	return r
}

// want runs one pass, and checks which listings it repeats.
func (r *rig) want(when string, calls uint64, want scope) {
	r.t.Helper()
	before := *r.pool
	r.Update(r.queue, calls)
	children, err1 := r.Children(r.t.Context(), parent)
	snapshots, err2 := r.Snapshots(r.t.Context(), parent)
	if err := errors.Join(err1, err2); err != nil || len(children) != 1 || len(snapshots) != 1 {
		r.t.Fatalf("%s: got %v and %v: %v", when, children, snapshots, err)
	}
	gotChildren, gotSnapshots := r.pool.children > before.children, r.pool.snapshots > before.snapshots
	if gotChildren != (want >= datasets) || gotSnapshots != (want == everything) {
		r.t.Errorf("%s: listed datasets: %t, snapshots: %t", when, gotChildren, gotSnapshots)
	}
}

func history(operation, dataset, detail string) zfs.Event {
	return zfs.Event{ID: "next", Class: zfs.HistoryEvent, Pool: "tank", Operation: operation, Dataset: dataset, Detail: detail}
}

func TestEventsInvalidateListings(t *testing.T) {
	const v = parent + "/v"
	for e, want := range map[zfs.Event]scope{
		history("snapshot", v+"@daily", ""):                          nothing,
		history("destroy", v+"@hourly", ""):                          nothing,
		history("snapshot", v+"@.backup.1", ""):                      nothing,
		history("destroy", v+"@tarn-auto.2030-01-31T09:00:04Z", ""):  nothing,
		history("set", v+"@hourly", "com.example:a=b"):               nothing,
		history("hold", v+"@ours", "tag=backup"):                     nothing,
		history("remove bookmark", v, "name=a"):                      nothing,
		history("receive", "tank/csi-backup/v", ""):                  nothing,
		{ID: "next", Class: zfs.HistoryEvent, Pool: "other"}:         nothing,
		{ID: "next", Class: "ereport.fs.zfs.checksum", Pool: "tank"}: nothing,

		history("create", parent+"/w", ""):    datasets,
		history("destroy", v, ""):             datasets,
		history("inherit", v, "tarn:node.a="): datasets,
		history("set", parent, "readonly=on"): datasets,

		history("destroy", v+"@ours", ""):                                everything,
		history("inherit", v+"@ours", "com.example:a="):                  everything,
		history("set", v+"@daily", `tarn:name="a"`):                      everything,
		history("snapshot", v+"@"+record.ClonePrefix+"a", ""):            everything,
		history("rename", v+"@hourly", "-> @other"):                      everything,
		history("rename", "tank/elsewhere", "-> "+parent+"/w"):           everything,
		history("promote", "tank/elsewhere", ""):                         everything,
		history("finish receiving", v, ""):                               everything,
		history("an operation of a later release", v, ""):                everything,
		history("import", "", ""):                                        everything,
		{ID: "next", Class: "sysevent.fs.zfs.pool_import", Pool: "tank"}: everything,
	} {
		r := newRig(t)
		r.queue = append(r.queue, e)
		r.want(fmt.Sprintf("%+v", e), 0, want)
		r.want("the next pass", 0, nothing)
	}
}

func TestEventsThatChangeTombstones(t *testing.T) {
	const moved, hidden = parent + "/" + record.TombstoneDir + "/v", parent + "/" + record.TombstonePrefix + "v"
	for e, want := range map[zfs.Event]bool{
		history("snapshot", parent+"/v@daily", ""):   false,
		history("destroy", parent+"/v@hourly", ""):   false,
		history("set", "tank/elsewhere", "atime=on"): false,

		{ID: "next", Class: zfs.HistoryEvent, Pool: "other", Operation: "destroy", Dataset: "other/a"}: false,

		history("destroy", moved+"@hourly", ""):  true,
		history("release", hidden+"@hourly", ""): true,
		history("destroy", "tank/clone", ""):     true,
		history("clone", "tank/clone", ""):       true,
		history("create", parent+"/w", ""):       true,
	} {
		r := newRig(t)
		r.TakeTombstoneChanges()
		r.queue = append(r.queue, e)
		r.Update(r.queue, 0)
		r.Update(r.queue, 0) // the first pass has failed before its sweep
		if got := r.TakeTombstoneChanges(); got != want || r.TakeTombstoneChanges() {
			t.Errorf("%+v: got %t, or the change is reported twice", e, got)
		}
	}
}

func TestLostEventsInvalidateEverything(t *testing.T) {
	r := newRig(t)
	r.queue = []zfs.Event{history("snapshot", parent+"/v@daily", "")}
	r.want("after an overflow", 0, everything)
	r.want("in the next pass", 0, nothing)
	r.queue = nil
	r.want("without events", 0, everything)
	r.want("again without events", 0, everything)
}

func TestCallsInvalidateListingsWithoutTheirEvents(t *testing.T) {
	r := newRig(t)
	r.want("after a call without any event", 1, everything)
	r.queue = append(r.queue, history("snapshot", "tank/other@a", ""))
	r.want("after a call and an unrelated event", 2, datasets)
	r.want("in the next pass", 2, nothing)
}

func TestEverythingIsListedEachHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		time.Sleep(59 * time.Minute)
		r.ForgetDatasets()
		r.want("after 59 minutes", 0, datasets)
		time.Sleep(time.Minute)
		r.want("after an hour", 0, everything)
	})
}

func TestFailedAndOvertakenListingsAreNotKept(t *testing.T) {
	r := newRig(t)
	for name, spoil := range map[string]func(){
		"failed":    func() { r.pool.err = errors.New("broken") },
		"overtaken": func() { r.pool.during = r.ForgetDatasets },
	} {
		r.ForgetDatasets()
		spoil()
		if _, err := r.Children(t.Context(), parent); !errors.Is(err, r.pool.err) {
			t.Errorf("%s: got %v", name, err)
		}
		r.pool.err, r.pool.during = nil, nil
		r.want("after a listing that was "+name, 0, datasets)
	}
}
