package node

import (
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// aliveTimeout is how long a mount may take to respond before its server counts as
// unresponsive.
const aliveTimeout = 10 * time.Second

// pathState describes a staging path before Stage changes anything.
type pathState struct {
	// record is the record of an earlier Stage call for this volume and path, or nil.
	record *stagerecord.Stage
	// conflictIsActive is true if record conflicts with the request, and the volume is still
	// staged as record describes.
	conflictIsActive bool
	// otherStaged is the ID of another volume that is staged at the path. published is the ID
	// of any volume that is published there.
	otherStaged, published string
	// mounts are the mounts at the path, oldest first.
	mounts []pathMount

	// The remaining fields are not set for a block volume.

	// before is a copy of the request's record from before findDevice updated it. It identifies
	// the device that an earlier Stage call recorded.
	before stagerecord.Stage
	// device, attached and deviceErr are the results of findDevice. attached is true if the
	// volume is attached to this node, and device is valid only in that case.
	device    attach.Device
	attached  bool
	deviceErr error
	// probed is true once observeMount has accessed the topmost mount. probeErr is the result.
	probed   bool
	probeErr error
}

// pathMount is a mount at a staging path.
type pathMount struct {
	mount.Info
	// current is true if the mount uses the volume's current device. previous is true if it uses
	// the device that was recorded earlier. The two devices differ if the disk has reconnected
	// with another device number.
	current, previous bool
}

// observePath returns the state of the staging path. It reads the mount table, the other
// records at that path and the volume's device once each. found is the existing stage record,
// or nil. observePath copies the state in found, the table and the current device into stage. It
// starts no process and changes nothing on the node.
func (s *Service) observePath(ctx context.Context, stage *stageOp, found *stagerecord.Stage) (*pathState, error) {
	table, err := s.mounter.Mounts(ctx)
	if err != nil {
		return nil, err
	}
	stage.table = table
	mounts := mount.MountsAt(table, stage.StagingPath)
	if len(mounts) == 0 {
		mounts = mount.MountsAt(table, datasetDir(stage.StagingPath))
	}
	state := &pathState{record: found}
	if found != nil && found.ConflictingField(&stage.Stage) != "" {
		if state.conflictIsActive, err = s.isStageActiveIn(ctx, found, mounts); err != nil {
			return nil, err
		}
	}
	if found != nil && found.IsSameVolume(&stage.Stage) {
		stage.Target.Pool = found.Target.Pool
		stage.Source, stage.Boot, stage.Major, stage.Minor = found.Source, found.Boot, found.Major, found.Minor
	}
	if state.otherStaged, err = s.findOtherStaged(ctx, stage, mounts); err != nil {
		return nil, err
	}
	if state.published, err = s.findPublished(stage.StagingPath, mounts); err != nil {
		return nil, err
	}
	if !stage.IsBlock() {
		if err := s.recoverForwarded(&stage.Stage, mounts); err != nil {
			return nil, err
		}
		state.before = stage.Stage
		state.device, state.attached, state.deviceErr = s.findDevice(ctx, &stage.Stage)
	}
	for _, i := range mounts {
		m := pathMount{Info: i}
		if !stage.IsBlock() {
			m.current, m.previous = s.isVolumeMount(i, &stage.Stage), s.isVolumeMount(i, &state.before)
		}
		state.mounts = append(state.mounts, m)
	}
	return state, nil
}

// findOtherStaged returns the ID of another volume that is staged at the staging path, or "".
func (s *Service) findOtherStaged(ctx context.Context, stage *stageOp, mounts []mount.Info) (string, error) {
	all, err := s.records.ListStagesAt(stage.StagingPath)
	if err != nil {
		return "", err
	}
	for _, other := range all {
		if other.VolumeID == stage.VolumeID {
			continue
		}
		if active, err := s.isStageActiveIn(ctx, other, mounts); err != nil || active {
			return other.VolumeID, err
		}
	}
	return "", nil
}

// findPublished returns the ID of a volume that is published at a path, or "".
func (s *Service) findPublished(path string, mounts []mount.Info) (string, error) {
	all, err := s.records.ListPublishesAt(path)
	if err != nil {
		return "", err
	}
	for _, p := range all {
		if slices.ContainsFunc(mounts, func(i mount.Info) bool { return s.isPublicationMount(i, p) }) {
			return p.VolumeID, nil
		}
	}
	return "", nil
}

// observeMount accesses the mount at the staging path and adds the result to state. This is a
// separate step, because it starts processes and can take as long as aliveTimeout.
func (s *Service) observeMount(ctx context.Context, stage *stageOp, state *pathState) error {
	probeCtx, cancel := context.WithTimeout(ctx, aliveTimeout)
	defer cancel()
	state.probed, state.probeErr = true, s.host.Alive(probeCtx, mountPathOf(&stage.Stage))
	if state.probeErr != nil {
		return ctx.Err()
	}
	return nil
}

// diskState describes a disk that Stage has just attached.
type diskState struct {
	// mounted is a mount of the disk's filesystem at another path, or nil. If it is not nil, the
	// other fields are not set, because it is not safe to probe a mounted disk.
	mounted *mount.Info
	content mount.Content
	// hadFilesystem is true if the disk shows no filesystem although stagerecord.FormattedDir lists it.
	hadFilesystem bool
}

// observeDisk returns the state of an attached disk. It probes the disk once unless the disk is
// mounted.
func (s *Service) observeDisk(ctx context.Context, stage *stageOp, d attach.Device) (state diskState, err error) {
	// The table from before the login is enough to show that the disk is not mounted, because this
	// call holds the volume's lock. It cannot prove the opposite. Another volume can be unstaged
	// during the login, and this disk can get that volume's device number.
	usesDisk := func(i mount.Info) bool { return s.isVolumeMount(i, &stage.Stage) }
	if slices.ContainsFunc(stage.table, usesDisk) {
		table, err := s.mounter.Mounts(ctx)
		if err != nil {
			return state, err
		}
		if at := slices.IndexFunc(table, usesDisk); at >= 0 {
			return diskState{mounted: &table[at]}, nil
		}
	}
	if state.content, err = s.filesystems.Probe(ctx, d.Path); err != nil || state.content.FSType != "" {
		return state, err
	}
	state.hadFilesystem, err = s.records.WasFormatted(stage.Target.Serial)
	return state, err
}
