package replace

import (
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestARepeatedCommandComparesTheData(t *testing.T) {
	h := newHost(t)
	id, other := h.damaged("a", volume.NFS), h.damaged("other", volume.NFS)
	fromOther := Request{Volumes: []string{id}, From: h.volume(other).UUID}
	h.mustRun(fromOther)
	first := h.volume(id).UUID
	if h.mustRun(fromOther); h.volume(id).UUID != first {
		t.Error("the same backup was restored again")
	}
	h.write(other, "newer")
	h.backUp()
	h.mustRun(fromOther)
	h.wantTexts("newer", id)
	h.write(id, "written on the host")
	h.mustRun(fromOther)
	h.wantTexts("newer", id)
}

func TestAFullPoolRecommendsNoLoss(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS, "thin", "false")
	first, original := h.now, h.volume(id).UUID
	h.mustRun(replacing(id))
	h.use(id)
	h.Pool.Resize(size + size/2)
	_, err := h.service.Plan(t.Context(), Request{Volumes: []string{id}, At: first, TypedAt: "1h"}, true, silent)
	for words, isWanted := range map[string]bool{"trash empty": false, original: true, "tarn rollback": true, "both destroy what was written to shop/a": true} {
		if err == nil || strings.Contains(err.Error(), words) != isWanted {
			t.Errorf("got %v; must it say %q: %t", err, words, isWanted)
		}
	}
	if e := h.Trashed("a"); e.Reason != record.WasReplaced || !e.LastBackup.Equal(first.Truncate(time.Second)) {
		t.Errorf("the trash has %+v", e)
	}
}

func TestThePlanNamesTheSnapshotsOfOtherTools(t *testing.T) {
	h := newHost(t)
	id, other := h.damaged("a", volume.NFS), h.damaged("b", volume.NFS)
	rig.Must(t, h.ZFS().Snapshot(t.Context(), zfs.SnapshotSpec{Names: []string{rig.Parent + "/a@syncoid_nas"}}))
	items, err := h.service.Plan(t.Context(), replacing(id, other), true, silent)
	if rig.Must(t, err); !strings.Contains(strings.Join(items[0].Warnings, ""), "syncoid_nas") || len(items[1].Warnings) > 0 {
		t.Errorf("got %+v", items)
	}
}

func TestTheFormerDataExpiresWithTheClaimsSchedule(t *testing.T) {
	h := newHost(t)
	id, deleted := h.damaged("a", volume.NFS, "backups", "daily=2"), h.damaged("deleted", volume.NFS, "backups", "daily=2")
	former, unrelated := h.volume(id).UUID, h.volume(deleted).UUID
	rig.Must(t, h.Delete(t.Context(), deleted))
	h.mustRun(replacing(id))
	h.use(id)
	h.now = time.Now()
	for day, wantsFormer := range []bool{true, true, true, false} {
		h.backUp()
		r, err := h.service.Backups.List(t.Context(), backup.Scope{}, silent)
		has := map[string]bool{}
		for _, b := range r.Backups {
			has[b.UUID] = true
		}
		if err != nil || has[former] != wantsFormer || !has[unrelated] {
			t.Errorf("day %d: the repository has %v: %v", day, has, err)
		}
		h.now = h.now.Add(24 * time.Hour)
	}
}

func TestManyReplacementsLeaveOneLastVolume(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	for range 62 {
		h.mustRun(replacing(id))
		h.use(id)
		h.backUp()
	}
	choices, err := h.service.Backups.Choose(t.Context(), backup.RestoreRequest{}, silent)
	if rig.Must(t, err); len(choices) != 1 || choices[0].Backup == nil || choices[0].Backup.UUID != h.volume(id).UUID {
		t.Errorf("got %+v", choices)
	}
}

func TestGettingDataBackShortensNoSchedule(t *testing.T) {
	h := newHost(t)
	cluster := &claims.Cluster{T: t, Name: "first"}
	cluster.Connect(h.Env, h.service.Backups, time.Minute)
	claim := func(name string) provision.CreateRequest {
		r := rig.Sized(claims.Request(name, volume.NFS, "backup", "offsite", "snapshots", "hourly=2,daily=7"), size, 0)
		r.Mutable = map[string]string{"backups": "daily=3"}
		return r
	}
	want := func(id, snapshots, backups string) {
		t.Helper()
		if p := h.volume(id).Policy; p.Snapshots.String() != snapshots || p.Backups.String() != backups {
			t.Errorf("the schedules are %v and %v, want %s and %s", p.Snapshots, p.Backups, snapshots, backups)
		}
	}
	id := cluster.Bind(claim("pvc-1"), "").ID
	h.use(id)
	h.backUp()
	rig.Must(t, h.Modify(t.Context(), id, map[string]string{"snapshots": "daily=90", "backups": "weekly=50"}))
	rig.Must(t, h.Delete(t.Context(), id))
	id = cluster.Bind(claim("pvc-2"), "from the trash").ID
	want(id, "hourly=2,daily=90", "daily=3,weekly=50")

	h.mustRun(replacing(id))
	rig.Must(t, h.Modify(t.Context(), id, map[string]string{"snapshots": "daily=1"}))
	h.mustRun(undoing(id))
	want(id, "hourly=2,daily=90", "daily=3,weekly=50")

	h.use(id)
	former := h.volume(id).Substitute().For
	rig.Must(t, h.Delete(t.Context(), id))
	id = cluster.Bind(claim("pvc-3"), "from the trash").ID
	h.wantRefusal(undoing(id), "annotate the claim with "+volume.RebindAnnotation+"="+former)
	rig.Must(t, h.Delete(t.Context(), id))
	cluster.Annotation = former
	v, err := cluster.Try(claim("pvc-4"))
	if rig.Must(t, err); h.volume(v.ID).UUID != former {
		t.Errorf("the advice has given the claim %s", h.volume(v.ID).UUID)
	}
}
