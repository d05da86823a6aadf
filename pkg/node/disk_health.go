package node

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/inspect"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// MountedDisks implements inspect.Node.
func (v Staged) MountedDisks(ctx context.Context) (disks []inspect.Disk, _ error) {
	stages, err := v.Stages()
	stages = slices.DeleteFunc(stages, func(stage *stagerecord.Stage) bool { return stage.Kind() != volume.Disk || stage.IsBlock() })
	if err != nil || len(stages) == 0 {
		return nil, err
	}
	table, err := v.s.mounter.Mounts(ctx)
	if err != nil {
		return nil, err
	}
	for _, stage := range stages {
		at := slices.IndexFunc(table, func(i mount.Info) bool { return i.Target == stage.StagingPath && v.s.isVolumeMount(i, stage) })
		if at < 0 {
			continue
		}
		var list conditions
		if err := v.s.recordedFaults(&list, stage, table[at]); err != nil {
			return nil, err
		}
		disks = append(disks, inspect.Disk{Stage: stage, FSType: table[at].FSType, Conditions: list})
	}
	return disks, nil
}

// recordedFaults adds the conditions that the mount table and sysfs show. It does not access the filesystem.
func (s *Service) recordedFaults(list *conditions, r *stagerecord.Stage, i mount.Info) error {
	switch {
	case slices.Contains(i.SuperOptions, "shutdown"):
		*list = append(*list, inspect.ShutDown)
	case !r.ReadOnly && isFilesystemReadOnly(i):
		list.add(volume.Degraded, "FilesystemReadOnly", "the filesystem has become read-only after an error: unpublish the volume and stage it again")
	}
	if r.Kind() == volume.Filesystem {
		return nil
	}
	count, err := s.filesystems.ErrorCount(i.Major, i.Minor)
	if count > 0 {
		list.add(volume.Degraded, "FilesystemErrors", "the filesystem has recorded %d errors: unstage the volume and stage it again to run fsck", count)
	}
	return err
}
