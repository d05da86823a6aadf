// Package inspect finds the staged disks whose filesystems have failed or have recorded errors. It reads only what the
// kernel has in memory, so it starts no process, and does not wait for an unreachable storage host. It repairs nothing.
package inspect

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Disk is a disk whose filesystem is mounted at its staging path.
type Disk struct {
	Stage  *stagerecord.Stage
	FSType string
	// Conditions come from the mount table and from sysfs.
	Conditions []volume.Condition
}

// Node is the part of the node service that an Inspector uses.
type Node interface {
	MountedDisks(ctx context.Context) ([]Disk, error)
	// LockStagingPath returns a Runner for background work that excludes the staging and unstaging at a path.
	LockStagingPath(what string, stage *stagerecord.Stage) op.Runner
}

// Inspector examines the filesystems of one node.
type Inspector struct {
	node Node
	stat func(path string) error
	last atomic.Pointer[map[string][]volume.Condition]
}

// New returns an Inspector that has found nothing yet.
func New(node Node) *Inspector {
	in := &Inspector{node: node, stat: func(path string) error { return syscall.Stat(path, new(syscall.Stat_t)) }}
	in.last.Store(&map[string][]volume.Condition{})
	return in
}

// Conditions returns the result of the last pass, by volume ID. It omits healthy volumes. The caller must not change it.
func (in *Inspector) Conditions() map[string][]volume.Condition { return *in.last.Load() }

// Inspect makes one pass. A disk that cannot be examined keeps its last result.
func (in *Inspector) Inspect(ctx context.Context) error {
	disks, err := in.node.MountedDisks(ctx)
	if err != nil {
		return err
	}
	found := map[string][]volume.Condition{}
	var errs []error
	for _, d := range disks {
		id := d.Stage.VolumeID
		conditions, err := in.examine(ctx, d)
		if err != nil {
			conditions = in.Conditions()[id]
		}
		if len(conditions) > 0 {
			found[id] = conditions
		}
		if !errors.Is(err, fault.Busy) {
			errs = append(errs, err)
		}
	}
	in.last.Store(&found)
	return errors.Join(errs...)
}

// examine detects a shutdown of XFS, which shows neither in the mount table nor in sysfs. stat(2) of the mount point then
// fails, and otherwise needs no I/O (xfs_vn_getattr in fs/xfs/xfs_iops.c). The lock keeps that call from failing an unmount.
func (in *Inspector) examine(ctx context.Context, d Disk) ([]volume.Condition, error) {
	if d.FSType != "xfs" {
		return d.Conditions, nil
	}
	err := in.node.LockStagingPath("inspect", d.Stage).Do(ctx, func(context.Context) error { return in.stat(d.Stage.StagingPath) })
	switch {
	case errors.Is(err, syscall.EIO):
		return append(slices.Clip(d.Conditions), ShutDown), nil
	case errors.Is(err, syscall.ENOENT): // the disk has been unstaged meanwhile
		return nil, nil
	}
	return d.Conditions, err
}

// ShutDown is the condition of a filesystem that fails all I/O.
var ShutDown = volume.Condition{
	Severity: volume.Inaccessible, Reason: "FilesystemShutDown", Message: "the filesystem has shut down after an error: unpublish the volume and stage it again",
}
