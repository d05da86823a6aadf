package room_test

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

const (
	mib       = rig.MiB
	incoming  = rig.Parent + "/" + record.IncomingDir
	neighbour = rig.Parent + "/neighbour"
)

// host has a pool of 1000 MiB, so the headroom is 100 MiB, the limit of jobs 50 MiB and the bottom 20 MiB.
type host struct{ *rig.Env }

func emptyHost(t *testing.T, change ...func(*controller.Config)) host {
	h := host{rig.New(t, change...)}
	h.Pool.Resize(1000 * mib)
	return h
}

func newHost(t *testing.T, freeBytes int64, change ...func(*controller.Config)) host {
	h := emptyHost(t, change...)
	h.MustCreate(rig.Request("neighbour", volume.NFS))
	rig.Must(t, h.Pools().CreateContainer(t.Context(), incoming))
	h.leaveFree(freeBytes)
	return h
}

func (h host) leaveFree(bytes int64) {
	rig.Must(h.T, h.Pool.Write(neighbour, h.number(rig.Parent, "available")-bytes))
}

func (h host) tank() *pool.Pool { return h.Pools().Find("tank") }

func (h host) job(name string, bytes, mostBytes int64) room.Job {
	return room.Job{Pool: h.tank(), Key: name, Bytes: bytes, MostBytes: mostBytes, Datasets: []string{incoming + "/" + name}}
}

// running is a job with its dataset.
type running struct {
	host
	*room.Lease
	ctx     context.Context
	dataset string
}

func (h host) begin(job room.Job) running {
	h.T.Helper()
	ctx, lease, err := h.Room().Begin(h.T.Context(), job)
	rig.Must(h.T, err)
	rig.Must(h.T, errors.Join(h.Pools().CreateContainer(ctx, incoming), h.Pool.Create(ctx, zfs.Spec{Name: job.Datasets[0]})))
	return running{h, lease, ctx, job.Datasets[0]}
}

// write makes the dataset grow to a size, which includes its metadata.
func (r running) write(bytes int64) error {
	return r.Explain(r.Pool.Write(r.dataset, bytes-r.number(r.dataset, "used")))
}

func (r running) discard() {
	rig.Must(r.T, r.Pool.Destroy(r.T.Context(), r.dataset))
	r.End()
}

func (h host) refuses(job room.Job, words ...string) {
	h.T.Helper()
	rig.WantKind(h.T, h.Room().Check(h.T.Context(), job, &room.Plan{}), fault.Exhausted, words...)
	_, _, err := h.Room().Begin(h.T.Context(), job)
	rig.WantKind(h.T, err, fault.Exhausted, words...)
}

func (h host) number(dataset, property string) int64 {
	d, err := h.Pool.Get(h.T.Context(), dataset)
	rig.Must(h.T, err)
	return d.Bytes(property)
}

func (h host) wantFree(aboutBytes int64) {
	h.T.Helper()
	if free := h.number(rig.Parent, "available"); free < aboutBytes-mib || free > aboutBytes+mib {
		h.T.Errorf("%d MiB are free, want %d", free/mib, aboutBytes/mib)
	}
}

func (h host) wantNoQuota() {
	h.T.Helper()
	if quota := h.number(incoming, "quota"); quota != 0 {
		h.T.Errorf("the quota %d remains", quota)
	}
}

func awaitStop(ctx context.Context, t *testing.T, words ...string) {
	t.Helper()
	poll.Within(20*time.Second).Until(t, "the job is stopped", func() bool { return ctx.Err() != nil })
	rig.WantKind(t, context.Cause(ctx), fault.Exhausted, words...)
}

func TestKnownSizeMustLeaveTheFloor(t *testing.T) {
	for free, spare := range map[int64]int64{500: 450, 70: 20, 52: 8, 24: 1} {
		t.Run(fmt.Sprint(free), func(t *testing.T) {
			h := newHost(t, free*mib)
			h.refuses(h.job("a", spare*mib+1, 0), "it needs", fmt.Sprintf("only %dMi", spare))
			r := h.begin(h.job("a", spare*mib, 0))
			rig.Must(t, r.write(spare*mib))
			r.End()
			h.wantNoQuota()
		})
	}
}

func TestNothingStartsAtTheBottom(t *testing.T) {
	h := newHost(t, 20*mib)
	h.refuses(h.job("a", 0, 0), "free up space")
}

func TestQuotaOfTheParentIsThePoolsSize(t *testing.T) {
	h := newHost(t, 500*mib)
	h.Pool.Resize(1000 * rig.GiB)
	rig.Must(t, errors.Join(h.Pool.Put(rig.Parent, "quota", "1000M"), h.Pool.Put(rig.Parent, "refquota", "1M")))
	h.refuses(h.job("a", 451*mib, 0), "only 450Mi")
}

func TestFloorAlsoCoversTheOtherUsersOfTheZFSPool(t *testing.T) {
	h := newHost(t, 999*mib)
	other := zfs.PoolOf(rig.Parent) + "/other"
	rig.Must(t, errors.Join(h.Pool.Make(other), h.Pool.Write(other, 899*mib-h.number(other, "used"))))
	h.refuses(h.job("a", 51*mib, 0), "only 50Mi")
}

func TestJobsAddUp(t *testing.T) {
	h, plan := newHost(t, 350*mib), &room.Plan{}
	rig.Must(t, h.Room().Check(t.Context(), h.job("a", 200*mib, 0), plan))
	rig.WantKind(t, h.Room().Check(t.Context(), h.job("b", 101*mib, 0), plan), fault.Exhausted, "beside 200Mi")
	rig.Must(t, h.Room().Check(t.Context(), h.job("c", 0, 101*mib), plan))
	if len(plan.Doubts) != 1 {
		t.Errorf("the doubts are %q", plan.Doubts)
	}

	a := h.begin(h.job("a", 200*mib, 0))
	h.refuses(h.job("b", 101*mib, 0), "beside 200Mi")
	rig.Must(t, a.write(150*mib))
	h.refuses(h.job("b", 101*mib, 0), "beside 200Mi")
	b := h.begin(h.job("b", 100*mib, 0))
	rig.Must(t, h.Pool.Rename(t.Context(), a.dataset, rig.Parent+"/a"))
	a.End()
	rig.WantKind(t, b.write(rig.GiB), fault.Exhausted)
	h.wantFree(35 * mib)
	b.discard()
	h.wantNoQuota()
}

func TestUnknownSizeIsStoppedOnlyOnce(t *testing.T) {
	h := newHost(t, 250*mib)
	job := h.job("a", 0, 900*mib)
	r := h.begin(job)
	rig.WantKind(t, r.write(300*mib), fault.Exhausted, "stopped after 215Mi")
	h.wantFree(35 * mib)
	r.discard()
	h.wantNoQuota()
	h.refuses(job, "an earlier attempt")

	h.Pool.Resize(1200 * mib)
	r = h.begin(job)
	defer r.End()
	rig.Must(t, r.write(300*mib))
}

func TestOtherErrorsKeepTheirCause(t *testing.T) {
	h := newHost(t, 250*mib)
	r := h.begin(h.job("a", 0, 0))
	defer r.End()
	if err := r.Explain(syscall.EIO); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v", err)
	}
}

func TestJobYieldsToTheWritesOfPods(t *testing.T) {
	h := newHost(t, 450*mib)
	r := h.begin(h.job("a", 300*mib, 0))
	defer r.End()
	rig.Must(t, errors.Join(r.write(100*mib), h.Pool.Write(neighbour, 200*mib)))
	poll.Within(20*time.Second).Until(t, "the quota follows", func() bool { return h.number(incoming, "quota")/mib == 215 })
	rig.Must(t, h.Pool.Write(neighbour, 110*mib))
	awaitStop(r.ctx, t, "only 40Mi")
}

func TestStoppedJobThatLingersCannotWrite(t *testing.T) {
	h := newHost(t, 450*mib)
	r := h.begin(h.job("a", 300*mib, 0))
	rig.Must(t, errors.Join(h.Pool.Write(r.dataset, 100*mib), h.Pool.Write(neighbour, 310*mib)))
	awaitStop(r.ctx, t)
	poll.Within(20*time.Second).Until(t, "the quota leaves no room", func() bool { return h.number(incoming, "quota") == h.number(incoming, "used") })
	rig.WantKind(t, r.Explain(context.Canceled), fault.Exhausted)
	r.discard()
	h.wantNoQuota()
}

func TestStoppedJobDoesNotFailTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, 450*mib)
		a := h.begin(h.job("a", 300*mib, 0))
		defer a.discard()
		rig.Must(t, errors.Join(h.Pool.Write(a.dataset, 100*mib), h.Pool.Write(neighbour, 310*mib)))
		awaitStop(a.ctx, t)
		rig.Must(t, h.Pool.Erase(neighbour))
		b := h.begin(h.job("b", 50*mib, 0))
		defer b.discard()
		time.Sleep(time.Minute)
		rig.Must(t, b.write(50*mib))
	})
}

func TestVacantPoolCanBeFilled(t *testing.T) {
	h := emptyHost(t)
	h.refuses(h.job("a", 1001*mib, 0))
	v := h.Fill(rig.Request("restored", volume.NFS), 500*mib)
	h.refuses(h.job("a", 499*mib, 0))

	mark, err := record.Restored{Backup: "1"}.Setting()
	rig.Must(t, errors.Join(err, h.Pool.Set(t.Context(), rig.Parent+"/restored", mark)))
	r := h.begin(h.job("a", 499*mib, 0))
	rig.Must(t, r.write(499*mib))
	r.discard()

	h.MustPublish(rig.To(v, rig.NodeA))
	h.refuses(h.job("a", 499*mib, 0))
}

func TestTrashYieldsOnlyToAJobThatThenFits(t *testing.T) {
	h := newHost(t, 500*mib)
	h.PutInTrash("deleted", 300*mib)
	h.refuses(h.job("a", 460*mib, 0), "tarn trash list")
	rig.Must(t, h.Room().Check(t.Context(), h.job("a", 440*mib, 0), &room.Plan{}))

	unknown := h.job("a", 0, 440*mib)
	r := h.begin(unknown)
	rig.WantKind(t, r.write(440*mib), fault.Exhausted)
	rig.Must(t, h.Trash().CheckHeadroom(t.Context(), h.tank()))
	r.discard()
	h.WantTrash("deleted")

	r = h.begin(unknown)
	defer r.End()
	rig.Must(t, r.write(440*mib))
	h.WantTrash()
}

func TestTrashYieldsAgainAfterAJob(t *testing.T) {
	h := newHost(t, 500*mib)
	h.PutInTrash("deleted", 300*mib)
	r := h.begin(h.job("a", 140*mib, 0))
	rig.Must(t, r.write(140*mib))
	r.End()
	rig.Must(t, h.Trash().CheckHeadroom(t.Context(), h.tank()))
	h.WantTrash()
}

func TestVolumeWithRebindStaysInTheTrash(t *testing.T) {
	h := newHost(t, 500*mib)
	h.Fill(rig.With(rig.KeptFor7d(rig.OwnedBy("data", "shop", "pvc-1")), "rebind", "true"), 300*mib)
	h.DeleteAll("v")
	h.refuses(h.job("a", 200*mib, 0))
	r := h.begin(h.job("a", 149*mib, 0))
	rig.Must(t, r.write(149*mib))
	r.End()
	rig.Must(t, h.Trash().CheckHeadroom(t.Context(), h.tank()))
	h.WantTrash("v")

	thick := h.thick("thick", 3*mib)
	h.leaveFree(12 * mib)
	if h.admit(room.ForBackup, thick.Dataset).Shortage(thick.Dataset.Name) == nil {
		t.Error("the snapshot was admitted")
	}
}

func TestQuotaOfACrashLimitsNothing(t *testing.T) {
	h := newHost(t, 900*mib, rig.WithKMS(t))
	crash := func() {
		rig.Must(t, errors.Join(h.Pools().CreateContainer(t.Context(), incoming), h.Pool.Put(incoming, "quota", "1M")))
	}
	crash()
	r := h.begin(h.job("a", 10*mib, 0))
	rig.Must(t, r.write(10*mib))
	r.discard()
	h.wantNoQuota()

	crash()
	h.MustCreate(rig.Sized(rig.Encrypted("thick", volume.NFS, "thin", "false"), 100*mib, 0))
	h.wantNoQuota()
}

func TestJobBesideThePoolIsPolled(t *testing.T) {
	h := newHost(t, 250*mib)
	if _, lease, err := h.Room().BeginBelow(t.Context(), "elsewhere/standby", rig.GiB); lease != nil || err != nil {
		t.Errorf("another ZFS pool is limited: %v", err)
	}
	standby := zfs.PoolOf(rig.Parent) + "/standby"
	_, _, err := h.Room().BeginBelow(t.Context(), standby, 201*mib)
	rig.WantKind(t, err, fault.Exhausted, "only 200Mi")
	ctx, lease, err := h.Room().BeginBelow(t.Context(), standby, 0)
	rig.Must(t, errors.Join(err, h.Pool.Make(standby), h.Pool.Write(standby, 205*mib)))
	defer lease.End()
	awaitStop(ctx, t, "after 205Mi")
}

func TestFullCopyLeavesTheFloor(t *testing.T) {
	h := newHost(t, 510*mib)
	request := rig.FullCopy(rig.Request("copy", volume.NFS), rig.OfVolume("tank/neighbour"))
	_, err := h.Create(t.Context(), request)
	rig.WantKind(t, err, fault.Exhausted, "it needs 490Mi", "only 460Mi")

	// Only an attempt shows whether compression helps.
	request = rig.With(request, "zfs.compression", "zstd")
	_, err = h.Create(t.Context(), request)
	rig.WantKind(t, err, fault.Exhausted, "stopped after 475Mi")
	_, err = h.Create(t.Context(), request)
	rig.WantKind(t, err, fault.Exhausted, "an earlier attempt")
	h.wantFree(510 * mib)
	h.wantNoQuota()
}

func (h host) thick(name string, bytes int64) *record.Volume {
	h.Fill(rig.With(rig.Sized(rig.Request(name, volume.NFS), bytes, 0), "thin", "false"), bytes-mib/4)
	_, v, err := h.Pools().Load(h.T.Context(), volume.ID{Pool: "tank", Component: name}, pool.AnyState)
	rig.Must(h.T, err)
	return v
}

func TestSnapshotIsGivenUpOnlyIfThatHelps(t *testing.T) {
	for _, c := range []struct {
		free, held int64
		isStopped  bool
	}{{60, 200, false}, {45, 200, true}, {45, 1, false}, {25, 4, false}, {25, 10, true}, {10, 1, false}, {10, 5, true}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			h := newHost(t, 700*mib)
			name := h.thick("a", c.held*mib).Dataset.Name + "@s"
			rig.Must(t, h.Pool.TakeSnapshot(name))
			h.leaveFree(c.free * mib)
			rig.Must(t, h.Reconcile(t.Context()))
			ctx, end := h.Room().WatchSnapshot(t.Context(), h.tank(), name)
			defer end()
			if cause := context.Cause(ctx); errors.Is(cause, fault.Exhausted) != c.isStopped {
				t.Errorf("the cause is %v", cause)
			}
		})
	}
}

func TestTrashDoesNotYieldToASnapshot(t *testing.T) {
	h := newHost(t, 570*mib)
	h.PutInTrash("deleted", 100*mib)
	name := h.thick("a", 200*mib).Dataset.Name + "@s"
	rig.Must(t, errors.Join(h.Reconcile(t.Context()), h.Pool.TakeSnapshot(name)))
	ctx, end := h.Room().WatchSnapshot(t.Context(), h.tank(), name)
	rig.Must(t, errors.Join(ctx.Err(), h.Trash().CheckHeadroom(t.Context(), h.tank())))
	h.WantTrash("deleted")
	rig.Must(t, h.Pool.Write(neighbour, 30*mib))
	awaitStop(ctx, t, "holds 200Mi")
	end()
	rig.Must(t, h.Trash().CheckHeadroom(t.Context(), h.tank()))
	h.WantTrash()
}
