package node

import (
	"slices"
	"testing"
)

func TestMountedDisksShowTheirRecordedFaults(t *testing.T) {
	e := newEnv(t)
	disk := e.disk("pvc-disk", ext4())
	must(t, e.stage(disk.stageRequest()))
	must(t, e.stage(e.nfs("pvc-share").stageRequest()))
	want := func(conditions ...string) {
		t.Helper()
		disks, err := e.s.Staged().MountedDisks(t.Context())
		if err != nil || len(disks) != 1 || disks[0].FSType != "ext4" || !slices.Equal(reasons(disks[0].Conditions), conditions) {
			t.Errorf("got %+v, %v, want %v", disks, err, conditions)
		}
	}
	want()
	disk.lun.FSErrors, disk.super().ReadOnly = 1, true
	want("degraded/FilesystemReadOnly", "degraded/FilesystemErrors")

	e.RemoveMounts(disk.staging)
	if disks, err := e.s.Staged().MountedDisks(t.Context()); err != nil || len(disks) > 0 {
		t.Errorf("an unmounted disk gives %+v, %v", disks, err)
	}
}
