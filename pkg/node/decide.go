package node

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// pathAction is what Stage does next at a staging path.
type pathAction string

const (
	// detachPrevious detaches the disk or export of an outdated record.
	detachPrevious pathAction = "detach previous"
	// attachOnly attaches a block volume.
	attachOnly pathAction = "attach"
	// newMount attaches the volume and mounts it at an empty path.
	newMount pathAction = "mount"
	// probeMount accesses an existing mount that looks usable in the mount table.
	probeMount pathAction = "probe"
	// keepMount keeps a usable mount and runs the remaining steps of Stage.
	keepMount pathAction = "keep"
	// replaceMount unmounts an unusable mount, and then continues like newMount.
	replaceMount pathAction = "remount"
)

// pathPlan is the result of decidePath. why is the reason for a replaceMount action.
type pathPlan struct {
	action pathAction
	why    string
}

// decidePath returns the next action at a staging path, or the error that refuses the request.
// It has no side effects.
func decidePath(stage *stageOp, state *pathState) (pathPlan, error) {
	switch {
	case state.conflictIsActive && state.record.Target.IsLocal() != stage.Target.IsLocal():
		return pathPlan{}, otherWayError(state.record)
	case state.conflictIsActive:
		return pathPlan{}, differentSettingError(stage, state.record.ConflictingField(&stage.Stage))
	case state.record != nil && !state.record.IsSameVolume(&stage.Stage):
		return pathPlan{action: detachPrevious}, nil
	case state.otherStaged != "":
		return pathPlan{}, fault.New(fault.Exists, "volume %s is staged at %s: unstage it first", state.otherStaged, stage.StagingPath)
	case state.published != "":
		return pathPlan{}, fault.New(fault.Exists, "volume %s is published at %s: stage elsewhere", state.published, stage.StagingPath)
	case stage.IsBlock() && len(state.mounts) > 0:
		return pathPlan{}, fault.New(fault.Exists, "a %s filesystem from %s is already mounted at %s: unstage that filesystem, or stage the block volume elsewhere",
			state.mounts[0].FSType, state.mounts[0].Source, stage.StagingPath)
	case stage.IsBlock():
		return pathPlan{action: attachOnly}, nil
	case state.deviceErr != nil:
		return pathPlan{}, state.deviceErr
	case len(state.mounts) == 0:
		return pathPlan{action: newMount}, nil
	}
	for _, m := range state.mounts {
		if !m.current && !m.previous && !fence.IsPlaceholder(m.Info) {
			return pathPlan{}, fault.New(fault.Exists, "staging path %s already has a %s mount of %s, which is not volume %s: unmount the path, or stage elsewhere",
				stage.StagingPath, m.FSType, m.Source, stage.VolumeID)
		}
	}
	return decideMounted(stage, state)
}

// decideMounted returns the next action for a staging path whose mounts all belong to this
// volume. A mount is usable if it uses the volume's current device, responds to queries, and is
// writable when the request needs that.
//
// If the server or disk does not respond, decideMounted returns fault.Unavailable and does not
// ask for a remount. The storage may recover, and the workloads can then continue with the
// existing mount.
func decideMounted(stage *stageOp, state *pathState) (pathPlan, error) {
	top := state.mounts[len(state.mounts)-1]
	replace := func(why string) (pathPlan, error) { return pathPlan{replaceMount, why}, nil }
	switch {
	case fence.IsPlaceholder(top.Info):
		return replace("the controller has unpublished it meanwhile")
	case stage.Kind() != volume.Filesystem && top.FSType != stage.FSType:
		return pathPlan{}, fault.New(fault.Exists, "volume %s is staged at %s with fs type %s: unstage it first", stage.VolumeID, stage.StagingPath, top.FSType)
	case len(state.mounts) > 1:
		return replace("it is mounted there more than once")
	case stage.Kind() == volume.Disk && !state.attached:
		return replace("its disk is gone")
	case !top.current:
		return replace("its disk has reconnected with a different device number")
	case stage.Kind() == volume.Disk && top.Root != "/":
		return replace("only a subdirectory is mounted there")
	case !stage.ReadOnly && isFilesystemReadOnly(top.Info):
		return replace("its filesystem has become read-only")
	case !stage.ReadOnly && top.ReadOnly():
		return replace("it is mounted read-only")
	case stage.ReadOnly && !top.ReadOnly():
		return pathPlan{}, differentSettingError(stage, "readonly")
	case !state.probed:
		return pathPlan{action: probeMount}, nil
	case errors.Is(state.probeErr, context.DeadlineExceeded):
		return pathPlan{}, fault.New(fault.Unavailable, "volume %s is staged at %s, but %s is not responding: retry when it is reachable",
			stage.VolumeID, stage.StagingPath, serverOf(stage.Target))
	case state.probeErr != nil:
		return replace("accessing it fails: " + state.probeErr.Error())
	}
	return pathPlan{action: keepMount}, nil
}

func differentSettingError(stage *stageOp, field string) error {
	return fault.New(fault.Exists, "volume %s is staged at %s with a different %s setting: unstage it first", stage.VolumeID, stage.StagingPath, field)
}

// diskAction is how Stage prepares an attached disk for its mount.
type diskAction string

const (
	// formatBlank runs mkfs on a blank disk.
	formatBlank diskAction = "format"
	// formatAgain runs mkfs over the remains of an interrupted mkfs.
	formatAgain diskAction = "format again"
	// checkFilesystem runs fsck.
	checkFilesystem diskAction = "check"
	// readFilesystem mounts the filesystem without writing to the disk.
	readFilesystem diskAction = "read"
	// shareFilesystem mounts a filesystem that is already mounted at another path.
	shareFilesystem diskAction = "share"
)

const repairAdvice = "repair it with e2fsck or xfs_repair, restore a snapshot, or create a new volume"

// decideDisk returns the action for an attached disk, or the error that refuses the request. It
// has no side effects.
//
// A disk is formatted in only two cases: it is blank, or it has the mark of an unfinished mkfs.
// A disk that has a filesystem is never formatted, even if it has that mark.
func decideDisk(stage *stageOp, state diskState) (diskAction, error) {
	i, c := state.mounted, state.content
	isHalfFormatted := c.FSType == "" && stage.isMarked(c)
	switch {
	case i != nil && i.FSType != stage.FSType:
		return "", fault.New(fault.Precondition, "volume %s is already mounted at %s with fs type %s, so it cannot be staged with fs type %s", stage.VolumeID, i.Target, i.FSType, stage.FSType)
	case i != nil && stage.ReadOnly != isFilesystemReadOnly(*i):
		return "", fault.New(fault.Precondition,
			"volume %s cannot be both read-only and writable: it is already mounted at %s with the opposite setting: unpublish and unstage it there first",
			stage.VolumeID, i.Target)
	case i != nil:
		return shareFilesystem, nil
	case c.Blank, isHalfFormatted:
		return decideFormat(stage, state)
	case c.FSType == "":
		return "", fault.New(fault.Precondition,
			"refusing to format volume %s: it contains %s instead of the expected %s filesystem: %s", stage.VolumeID, c.Description, stage.FSType, repairAdvice)
	case c.FSType != stage.FSType:
		return "", fault.New(fault.Precondition,
			"volume %s contains %s, but fs type %s was requested: request the existing type, or create a new volume", stage.VolumeID, c.Description, stage.FSType)
	case stage.noWrites:
		return readFilesystem, nil
	}
	return checkFilesystem, nil
}

// decideFormat returns the action for a disk that is blank or half formatted. It returns an
// error if the disk has contained data before, or if the volume is read-only.
func decideFormat(stage *stageOp, state diskState) (diskAction, error) {
	var why string
	switch {
	case state.hadFilesystem:
		why = "it had a filesystem before"
	case stage.format == volume.FormatNever && state.content.Blank:
		why = "it was written before or copied from a snapshot or volume"
	case stage.noWrites:
		return "", fault.New(fault.Precondition, "volume %s has no filesystem and is read-only: publish it writable once to format it", stage.VolumeID)
	case state.content.Blank:
		return formatBlank, nil
	default:
		return formatAgain, nil
	}
	return "", fault.New(fault.Precondition,
		"volume %s shows no filesystem and will not be formatted, because %s: %s", stage.VolumeID, why, repairAdvice)
}
