package node

import (
	"context"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/node/tune"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Staged gives background work access to the staged volumes. It implements ended.Node, inspect.Node, paths.Node, trim.Node and tune.Node.
type Staged struct{ s *Service }

// Staged returns the view of the staged volumes.
func (s *Service) Staged() Staged { return Staged{s} }

// Stages returns the stage records of all volumes.
func (v Staged) Stages() ([]*stagerecord.Stage, error) { return v.s.records.ListStages("") }

// LostDisks returns the stage records of the disks that have sessions, but no working one.
func (v Staged) LostDisks(ctx context.Context) (lost []*stagerecord.Stage, _ error) {
	stages, err := v.Stages()
	if err != nil {
		return nil, err
	}
	attachments := map[string][]attach.Attachment{} // by protocol
	for _, stage := range stages {
		a, isDisk := v.s.attacherOf(stage).(attach.DiskAttacher)
		if !isDisk || stage.Target.IsLocal() {
			continue
		}
		if _, isListed := attachments[stage.Protocol]; !isListed {
			if attachments[stage.Protocol], err = a.Attachments(ctx); err != nil {
				return nil, err
			}
		}
		isLost := func(at attach.Attachment) bool { return at.Lost > 0 && at.Target.Key() == stage.Target.Key() }
		if slices.ContainsFunc(attachments[stage.Protocol], isLost) {
			lost = append(lost, stage)
		}
	}
	return lost, nil
}

// LockStagingPath returns a Runner that locks only the staging path. A call that needs the path
// waits briefly instead of failing.
func (v Staged) LockStagingPath(what string, stage *stagerecord.Stage) op.Runner {
	return v.s.operations.Runner(op.Spec{
		What: what, Keys: []string{pathKey(stage.StagingPath)}, Group: what, Wait: sweep.LockWait, Background: true,
	})
}

// StagedMount returns the mount of a volume's disk at its staging path.
func (v Staged) StagedMount(ctx context.Context, stage *stagerecord.Stage) (mount.Info, error) {
	found, err := v.s.findMountedVolume(ctx, stage.VolumeID, stage.StagingPath)
	if err != nil {
		return mount.Info{}, err
	}
	a, err := v.s.attacher(found.record)
	if err != nil {
		return mount.Info{}, err
	}
	return found.mount, a.Reachable(ctx, found.record.Target)
}

// Devices returns the disks and NFS mounts of the staged volumes. It omits a recorded disk that no
// longer belongs to its volume.
func (v Staged) Devices(ctx context.Context) ([]tune.Device, error) {
	stages, err := v.Stages()
	if err != nil {
		return nil, err
	}
	var devices []tune.Device
	mounts := sync.OnceValues(func() ([]mount.Info, error) { return v.s.mounter.Mounts(ctx) })
	for _, stage := range stages {
		if stage.Target.IsLocal() {
			continue
		}
		if stage.Kind() == volume.Disk {
			if _, t, ok := v.s.targetOf(deviceNumber{stage.Major, stage.Minor}); ok && t.Key() == stage.Target.Key() {
				devices = append(devices, deviceOf(stage, stage.Major, stage.Minor))
			}
			continue
		}
		table, err := mounts()
		if err != nil {
			return nil, err
		}
		if at := v.s.findCurrentMount(table, stage); at >= 0 {
			devices = append(devices, deviceOf(stage, table[at].Major, table[at].Minor))
		}
	}
	return devices, nil
}

// ContactNFS sends a request through one NFS mount that follows a pool. All such mounts share one
// client. It does nothing if the pool has no such mount.
func (v Staged) ContactNFS(ctx context.Context, pool string) error {
	stages, err := v.Stages()
	if err != nil {
		return err
	}
	mounts := sync.OnceValues(func() ([]mount.Info, error) { return v.s.mounter.Mounts(ctx) })
	for _, stage := range stages {
		if stage.Kind() == volume.Disk || stage.Target.Pool != pool {
			continue
		}
		table, err := mounts()
		if err != nil {
			return err
		}
		if at := v.s.findCurrentMount(table, stage); at >= 0 {
			return v.s.host.Alive(ctx, table[at].Target)
		}
	}
	return nil
}

// tuneDisk skips a zvol, whose settings belong to the storage host.
func (s *Service) tuneDisk(stage *stagerecord.Stage) {
	if !stage.Target.IsLocal() {
		s.tune(deviceOf(stage, stage.Major, stage.Minor))
	}
}

func deviceOf(stage *stagerecord.Stage, major, minor int) tune.Device {
	return tune.Device{VolumeID: stage.VolumeID, Kind: stage.Kind(), Major: major, Minor: minor}
}
