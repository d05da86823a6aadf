package node

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

// reasons formats conditions as "Severity/Reason".
func reasons(list []volume.Condition) []string {
	var all []string
	for _, c := range list {
		all = append(all, map[volume.Severity]string{volume.Degraded: "degraded/", volume.Inaccessible: "inaccessible/"}[c.Severity]+c.Reason)
	}
	return all
}

func (e *env) wantHealth(r HealthRequest, want ...string) {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.t.Context(), callTimeout)
	defer cancel()
	list, err := e.s.VolumeHealth(ctx, r)
	if err != nil || !slices.Equal(reasons(list), want) {
		e.t.Errorf("got %+v, %v, want %q", list, err, want)
	}
}

func TestVolumeHealth(t *testing.T) {
	every := []string{"nfs", "ext4", "xfs", "block"}
	disks := []string{"ext4", "xfs"}
	for _, c := range []struct {
		name  string
		kinds []string
		spoil func(v *vol, target string)
		want  []string
	}{
		{"well", every, func(*vol, string) {}, nil},
		{"the records are lost", every, func(v *vol, _ string) { v.e.loseState() }, nil},
		{"the session is lost", []string{"ext4", "xfs", "block"}, func(v *vol, _ string) { v.lun.ReadError = true }, []string{"inaccessible/TargetUnreachable"}},
		{"the disk is gone", []string{"ext4", "xfs"}, func(v *vol, _ string) { v.e.DropSession(v.key) }, []string{"inaccessible/NotAttached"}},
		{"the block device is gone", []string{"block"}, func(v *vol, _ string) { v.e.DropSession(v.key) }, []string{"inaccessible/NotAttached", "inaccessible/NotPublished"}},
		{"unmounted by hand", []string{"nfs", "ext4", "xfs"}, func(v *vol, target string) { v.e.RemoveMounts(v.staging) }, []string{"inaccessible/NotMounted"}},
		{"unbound by hand", every, func(v *vol, target string) { v.e.RemoveMounts(target) }, []string{"inaccessible/NotPublished"}},
		{"read-only after an error", disks, func(v *vol, _ string) { v.super().ReadOnly = true }, []string{"degraded/FilesystemReadOnly"}},
		{"shut down", disks, func(v *vol, _ string) { v.super().Dead = true }, []string{"inaccessible/FilesystemFailed"}},
		{"errors", disks, func(v *vol, _ string) { v.lun.FSErrors = 3 }, []string{"degraded/FilesystemErrors"}},
		{"the server is silent", []string{"nfs"}, func(v *vol, _ string) { v.export.Hang = true }, []string{"inaccessible/ServerNotResponding"}},
		{"the export is gone", []string{"nfs"}, func(v *vol, _ string) { v.export.Stale = true }, []string{"inaccessible/FilesystemFailed"}},
	} {
		for _, kind := range c.kinds {
			t.Run(c.name+" "+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					e := newEnv(t)
					v := volumes[kind](e)
					target := e.path("pods/p1/vol")
					must(t, e.stage(v.stageRequest()))
					must(t, e.publish(v.publishRequest(target)))
					c.spoil(v, target)
					e.wantHealth(HealthRequest{VolumeID: v.id, PublishPath: target, StagingPath: v.staging}, c.want...)
				})
			})
		}
	}
}

func (v *vol) super() *fakenode.Superblock {
	i, _ := v.e.Top(v.staging)
	return v.e.Superblocks[fakenode.NumberOf(i)]
}

func TestVolumeHealthAfterAReboot(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	must(t, e.stage(v.stageRequest()))
	e.Reboot()
	e.start()
	e.wantHealth(HealthRequest{VolumeID: v.id}, "inaccessible/NotAttached", "inaccessible/NotMounted")
}

func TestIntentionallyReadOnlyVolumeIsHealthy(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", with(ext4(), volume.SingleNodeReaderOnly))
	v.lun.Content = "ext4"
	must(t, e.stage(v.stageRequest()))
	e.wantHealth(HealthRequest{VolumeID: v.id, StagingPath: v.staging})
}

func TestVolumeHealthOfAMissingVolume(t *testing.T) {
	e := newEnv(t)
	v, other := e.disk("pvc-1", ext4()), e.nfs("pvc-2")
	must(t, e.stage(other.stageRequest()))
	for _, c := range []struct {
		r    HealthRequest
		kind error
	}{
		{HealthRequest{VolumeID: v.id}, fault.NotFound},
		{HealthRequest{VolumeID: v.id, PublishPath: e.path("pods/p1/vol"), StagingPath: v.staging}, fault.NotFound},
		{HealthRequest{VolumeID: v.id, StagingPath: other.staging}, fault.NotFound},
		{HealthRequest{VolumeID: "../x"}, fault.NotFound},
		{HealthRequest{}, fault.Invalid},
		{HealthRequest{VolumeID: v.id, PublishPath: "a/b"}, fault.Invalid},
		{HealthRequest{VolumeID: v.id, StagingPath: "/a/../b"}, fault.Invalid},
	} {
		if list, err := e.s.VolumeHealth(t.Context(), c.r); !errors.Is(err, c.kind) {
			t.Errorf("%+v: %v, %v", c.r, list, err)
		}
	}
}

// An unresponsive server is reported even if the caller's deadline is short.
func TestUnresponsiveServerIsReportedBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		v := e.nfs("pvc-1")
		must(t, e.stage(v.stageRequest()))
		v.export.Hang = true
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		list, err := e.s.VolumeHealth(ctx, HealthRequest{VolumeID: v.id})
		if err != nil || !slices.Equal(reasons(list), []string{"inaccessible/ServerNotResponding"}) {
			t.Errorf("%+v, %v", list, err)
		}
		ended, end := context.WithCancel(t.Context())
		end()
		if list, err := e.s.VolumeHealth(ended, HealthRequest{VolumeID: v.id}); !errors.Is(err, context.Canceled) {
			t.Errorf("%+v, %v", list, err)
		}
	})
}

func TestStorageHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		want := func(want ...string) []volume.Condition {
			t.Helper()
			list, err := e.s.StorageHealth(t.Context())
			if err != nil || !slices.Equal(reasons(list), want) {
				t.Errorf("got %+v, %v, want %q", list, err, want)
			}
			return list
		}
		want()
		a, b, n := e.disk("pvc-1", ext4()), e.disk("pvc-2", block()), e.nfs("pvc-3")
		for _, v := range []*vol{a, b, n} {
			must(t, e.stage(v.stageRequest()))
		}
		want()
		a.lun.ReadError = true
		want("degraded/SessionsLost")
		b.lun.ReadError = true
		want("inaccessible/PortalUnreachable")
		n.export.Hang = true
		want("inaccessible/PortalUnreachable", "inaccessible/ServerNotResponding")
		e.s.attachers[volume.NFS] = fakenode.NFSClient{Node: e.Node, NotReady: errors.New("no nfs4")}
		e.s.attachers[volume.ISCSI] = notReady{e.initiator()}
		list := want("inaccessible/ISCSINotReady", "inaccessible/NFSNotReady", "inaccessible/PortalUnreachable", "inaccessible/ServerNotResponding")
		if list[1].Message != "no nfs4" {
			t.Errorf("%+v", list)
		}
		e.Reboot()
		e.start()
		want() // detached volumes do not affect their portal's health
	})
}

type notReady struct{ fakenode.SweepingInitiator }

func (notReady) Ready(context.Context) error { return errors.New("no iscsid") }

var _ attach.Attacher = notReady{}

func TestConditionsWithTheSameReasonAreMerged(t *testing.T) {
	var list conditions
	list.add(volume.Degraded, "A", "one %d", 1)
	list.add(volume.Inaccessible, "A", "two")
	list.add(volume.Degraded, "A", "three")
	want := []volume.Condition{{Severity: volume.Degraded, Reason: "A", Message: "one 1; three"}, {Severity: volume.Inaccessible, Reason: "A", Message: "two"}}
	if !slices.Equal(list, want) {
		t.Errorf("got %+v", list)
	}
}
