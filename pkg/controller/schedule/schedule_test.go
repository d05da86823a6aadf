package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

var start = time.Date(2027, 12, 30, 0, 0, 4, 0, time.UTC)

func at(hour int) time.Time { return start.Add(time.Duration(hour) * time.Hour) }

func nameAt(hour int) string { return record.ScheduledName(at(hour)) }

func request(name, rule string) provision.CreateRequest {
	return rig.With(rig.Request(name, volume.ISCSI), "snapshots", rule)
}

type host struct{ *rig.Env }

func newHost(t *testing.T, requests ...provision.CreateRequest) host {
	h := host{rig.New(t)}
	h.create(requests...)
	return h
}

func (h host) create(requests ...provision.CreateRequest) {
	for _, r := range requests {
		h.MustCreate(r)
		rig.Must(h.T, h.Pool.Write(rig.Parent+"/"+r.Name, 256<<10)) // a blank disk gets no snapshot
	}
	rig.Must(h.T, h.Reconcile(h.T.Context()))
}

func (h host) tank() *pool.Pool { return h.Pools().Find("tank") }

// check returns the number of commands.
func (h host) check(now time.Time) int {
	return h.Commands(func() { h.Scheduler().Check(h.T.Context(), h.tank(), now) })
}

// work writes the number of each hour to the volume v, and then runs the schedule.
func (h host) work(hours ...int) {
	for _, hour := range hours {
		h.WriteData("v", volume.ISCSI, strconv.Itoa(hour))
		h.check(at(hour))
	}
}

func (h host) setRule(rule string) {
	rig.Must(h.T, h.Modify(h.T.Context(), "tank/v", map[string]string{"snapshots": rule}))
}

// wantHours expects the scheduled snapshots of the whole pool.
func (h host) wantHours(want ...int) {
	h.T.Helper()
	var got []int
	for _, name := range h.Datasets() {
		if taken, ok := record.ScheduledTime(name); ok {
			got = append(got, int(taken.Sub(start).Hours()))
		}
	}
	if !slices.Equal(got, want) {
		h.T.Errorf("the snapshots are from the hours %v, want %v", got, want)
	}
}

func (h host) wantFailure(text string) {
	h.T.Helper()
	got := h.Scheduler().Outcomes()
	maps.DeleteFunc(got, func(_ string, err error) bool { return err == nil })
	if len(got) != min(len(text), 1) || !strings.Contains(fmt.Sprint(got), text) {
		h.T.Errorf("the failures are %v, want %q", got, text)
	}
}

func (h host) clone(hour int) string {
	cloned, err := h.Provisioner().CloneScheduled(h.T.Context(), provision.CloneRequest{Volume: "v", Snapshot: nameAt(hour)})
	rig.Must(h.T, err)
	return cloned.Volume.Name
}

func TestCommandsDoNotDependOnTheNumberOfVolumes(t *testing.T) {
	for count, want := range map[int][]int{0: {0, 0, 0, 0, 0}, 20: {2, 0, 1, 0, 3}, 200: {2, 0, 1, 0, 3}} {
		var requests []provision.CreateRequest
		for i := range count {
			requests = append(requests, request(fmt.Sprint("v", i), "hourly=1"))
		}
		h := newHost(t, append(requests, request("plain", "none"))...)
		got := []int{h.check(at(0)), h.check(at(0).Add(59 * time.Minute)), h.check(at(1)), h.check(at(1).Add(59 * time.Minute))}
		for _, r := range requests {
			h.WriteData(r.Name, volume.ISCSI, "new")
		}
		if got = append(got, h.check(at(2))); !slices.Equal(got, want) {
			t.Errorf("%d volumes need %v commands, want %v", count, got, want)
		}
		h.wantHours(slices.Repeat([]int{2}, count)...)
	}
}

func TestTheFirstSnapshotOfADiskWaitsForMkfs(t *testing.T) {
	h := newHost(t)
	v := h.MustCreate(request("v", "daily=7"))
	rig.Must(t, h.Reconcile(t.Context()))
	h.check(at(0))
	if commands := h.check(at(1)); commands > 0 {
		t.Errorf("a disk that no node has had needs %d commands", commands)
	}
	h.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, h.Reconcile(t.Context()))
	h.check(at(2))
	h.wantHours()
	h.work(3, 4)
	h.wantHours(3)
}

func TestOtherSnapshotsStayAndHideNoChange(t *testing.T) {
	h := newHost(t, request("v", "hourly=1"))
	h.work(0)
	h.WriteData("v", volume.ISCSI, "changed")
	s := h.MustSnapshot(nameAt(-1), "tank/v")
	for _, name := range []string{"auto.2027-12-30T00:00:00Z", "tarn-auto.2027-12-30T0:00:00Z", "tarn-auto.2027-12-30T00:00:00.5Z", nameAt(0) + "-keep"} {
		rig.Must(t, h.Pool.TakeSnapshot(rig.Parent+"/v@"+name))
	}
	h.check(at(1))
	h.wantHours(1)
	h.WantSnapshots(s.ID)
	list, err := h.Snapshots().Inventory(t.Context())
	var kinds []string
	for _, e := range list {
		kinds = append(kinds, e.Kind)
	}
	if got := strings.Join(kinds, " "); got != "tarn foreign foreign foreign foreign scheduled" {
		t.Errorf("the kinds are %s: %v", got, err)
	}
}

func TestOnlyTheStoredRuleExpiresSnapshots(t *testing.T) {
	h := newHost(t, request("v", "hourly=1"))
	h.setRule("hourly=3") // no reconcile follows, so the cached rule is stale
	h.work(0, 1, 2)
	h.setRule("none")
	h.work(3)
	rig.Must(t, h.Pool.Put(rig.Parent+"/v", volume.PropPolicy, "damaged"))
	h.work(4)
	h.wantHours(0, 1, 2)
	h.setRule("hourly=2")
	h.create()
	h.check(at(4))
	h.wantHours(2, 4)
}

func TestClonesHoldsAndRoundsDelayTheExpiry(t *testing.T) {
	h := newHost(t, request("v", "hourly=3"))
	h.work(0, 1, 2)
	clone := h.clone(0)
	release, err := h.Pool.HoldSnapshot(rig.Parent + "/v@" + nameAt(1))
	rig.Must(t, err)
	h.tank().PinSnapshots([]string{rig.Parent + "/v@" + nameAt(2)})
	h.work(3, 4, 5, 6)
	h.wantHours(0, 1, 2, 4, 5, 6)
	if h.wantFailure(""); h.check(at(7)) != 1 {
		t.Error("an expired snapshot costs a command in each period")
	}
	release()
	h.DeleteAll(clone)
	h.wantHours(2, 4, 5, 6)
	h.tank().PinSnapshots(nil)
	h.check(at(8))
	h.wantHours(4, 5, 6)
}

func TestATombstoneKeepsOnlyItsOrigins(t *testing.T) {
	for _, keep := range []string{"0", "7d"} {
		h := newHost(t, rig.With(request("v", "hourly=3"), "keepDeleted", keep))
		h.work(0, 1, 2)
		remove := func(name string) {
			if h.DeleteAll(name); keep != "0" {
				rig.Must(t, h.Trash().Discard(t.Context(), h.Trashed(name)))
			}
		}
		clone := h.clone(1)
		remove("v")
		h.wantHours(1)
		remove(clone)
		h.WantEmpty()
	}
}

func TestTheTrashPausesAScheduleAndCanEvictIt(t *testing.T) {
	h := newHost(t, rig.KeptFor7d(request("v", "hourly=2")))
	h.work(0, 1)
	rig.Must(t, h.Pool.Write(rig.Parent+"/v", 30<<20))
	h.DeleteAll("v")
	h.check(at(2))
	h.wantHours(0, 1)
	if h.wantFailure(""); h.Trashed("v").Held {
		t.Error("scheduled snapshots hold the volume")
	}
	h.Restore("v")
	h.create()
	h.check(at(3))
	h.wantHours(1, 3)
	h.DeleteAll(h.clone(1), "v")
	h.Pool.Resize(34 << 20)
	rig.Must(t, h.Trash().CheckHeadroom(t.Context(), h.tank()))
	h.WantDatasets()
}

func TestAScheduleStopsAtTheHeadroom(t *testing.T) {
	h := newHost(t, request("v", "hourly=3"))
	h.PutInTrash("deleted", 30<<20)
	h.work(0, 1, 2)
	h.Pool.Resize(37 << 20)
	h.work(3)
	h.wantHours(0, 1, 2)
	h.wantFailure("free up space")
	h.Trashed("deleted")
	h.setRule("hourly=2")
	h.check(at(4))
	h.wantHours(1, 2)
	h.Pool.Resize(1 << 30)
	if h.check(at(4).Add(time.Minute)) > 0 {
		t.Error("a failure is retried without a pause")
	}
	h.check(at(4).Add(5 * time.Minute))
	h.wantHours(2, 4)
	h.wantFailure("")
}

func TestThickVolumesShareTheRoomAboveTheHeadroom(t *testing.T) {
	h := newHost(t)
	for _, name := range []string{"a", "b"} {
		h.Fill(rig.Sized(rig.With(request(name, "daily=1"), "thin", "false"), 100<<20, 0), 90<<20)
	}
	h.create(request("thin", "daily=1"))
	h.Pool.Resize(400 << 20)
	h.check(at(0))
	h.WantDatasets("a", "a@"+nameAt(0), "b", "thin", "thin@"+nameAt(0))
	h.wantFailure("tank/b")
}

func TestEachFailedCommandIsReportedAndRetried(t *testing.T) {
	for step := range 6 {
		h := newHost(t, request("v", "hourly=1"))
		h.work(0)
		[]func(int, error){h.Pool.FailNth, h.Pool.FailAfterNth}[step/3](1+step%3, errors.New("injected"))
		h.work(1)
		h.wantFailure("injected")
		h.wantHours([][]int{{0}, {0}, {0, 1}, {0}, {0, 1}, {1}}[step]...)
		h.check(at(1).Add(5 * time.Minute))
		h.wantFailure("")
		h.wantHours(1)
	}
}

func TestRollbackToAScheduledSnapshot(t *testing.T) {
	h := newHost(t, request("v", "hourly=2"))
	h.work(0, 1)
	h.WriteData("v", volume.ISCSI, "mistake")
	proposal, err := h.Reverter().Plan(t.Context(), rollback.Target{VolumeID: "tank/v", Snapshot: nameAt(0)})
	rig.Must(t, err)
	_, err = h.Reverter().Apply(t.Context(), proposal.Plan.Request(false))
	rig.WantKind(t, err, fault.Precondition, "--destroy-newer", nameAt(1))
	h.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "written" {
			h.check(at(2)) // a pass would expire the target
		}
	})
	_, err = h.Reverter().Apply(t.Context(), proposal.Plan.Request(true))
	rig.Must(t, err)
	h.WantData("v", volume.ISCSI, "0")
	h.wantFailure("")
	h.work(2)
	h.wantHours(0, 2)
}

// slowListing blocks its first Timeline until that is canceled.
type slowListing struct {
	pool.ZFS
	hasBegun atomic.Bool
}

func (z *slowListing) Timeline(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	if !z.hasBegun.Swap(true) {
		<-ctx.Done()
	}
	return z.ZFS.Timeline(ctx, parent)
}

func TestAPassDelaysNeitherCallsNorADrain(t *testing.T) {
	slow := new(slowListing)
	m := rig.NewMovableHost(t, func(c *controller.Config) { slow.ZFS, c.ZFS = c.ZFS, slow })
	h := host{m.Env}
	h.create(request("v", "hourly=1"))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var loop sync.WaitGroup
	loop.Go(func() { h.Scheduler().Run(ctx) })
	poll.Until(t, "a pass", slow.hasBegun.Load)
	h.MustSnapshot("s", "tank/v")
	rig.Must(t, m.DrainPool(false))
	stop()
	loop.Wait()
	if h.wantFailure(""); h.check(at(0)) > 0 {
		t.Error("a drained pool runs its schedules")
	}
	_, err := h.Mover().UndoDrain(t.Context(), "tank")
	rig.Must(t, err)
	h.create()
	h.check(at(0))
	h.wantHours(0)
}
