package node

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// A mountedVolume is a volume found at a staging path or a target path.
type mountedVolume struct {
	// record is the volume's stage record. If the volume has no stage record on disk, this field
	// is rebuilt from the mount table.
	record *stagerecord.Stage
	// mount is the topmost mount at the path. It is empty for the staging path of a block
	// volume.
	mount mount.Info
}

// checkVolumePath validates the volume ID and path of a Stats or Expand call. A malformed
// path yields fault.NotFound, because no volume can be mounted there.
func checkVolumePath(volumeID, path string) error {
	if path == "" {
		return fault.New(fault.Invalid, "the volume path is missing")
	}
	if _, err := volume.ParseID(volumeID); err != nil {
		return err
	}
	if CheckPath("volume path", path) != nil {
		return notAtPathError(volumeID, path, "it is not a clean absolute path")
	}
	return nil
}

// findMountedVolume looks up the volume at path. It returns fault.NotFound if the path holds
// no volume or a different volume.
func (s *Service) findMountedVolume(ctx context.Context, volumeID, path string) (*mountedVolume, error) {
	records, err := s.records.ListStages(volumeID)
	if err != nil {
		return nil, err
	}
	mounts, err := s.stagedMounts(ctx, path)
	if err != nil {
		return nil, err
	}
	if len(mounts) == 0 {
		for _, r := range records {
			if r.IsBlock() && r.StagingPath == path && r.Boot == s.boot {
				return &mountedVolume{record: r}, nil
			}
		}
		return nil, notAtPathError(volumeID, path, "nothing is mounted there")
	}
	p := &mountedVolume{mount: mounts[len(mounts)-1]}
	for _, r := range records {
		isItsDevice := r.IsBlock() && s.isVolumeDeviceBind(p.mount, r)
		isItsFilesystem := !r.IsBlock() && s.isVolumeMount(p.mount, r)
		if isItsDevice || isItsFilesystem {
			p.record = r
			return p, nil
		}
	}
	if len(records) > 0 {
		return nil, notAtPathError(volumeID, path, "the path has a mount of "+p.mount.Source+", which is unrelated or from an attachment that has ended")
	}
	p.record, err = s.recoverRecordAtTarget(volumeID, p.mount)
	if errors.Is(err, fault.Precondition) {
		return nil, notAtPathError(volumeID, path, err.Error())
	}
	return p, err
}

func notAtPathError(volumeID, path, why string) error {
	return fault.New(fault.NotFound, "volume %s is not staged or published at %s: %s", volumeID, volume.Printable(path), why)
}

// attachedDisk returns the volume's disk, which must be attached.
func (s *Service) attachedDisk(ctx context.Context, p *mountedVolume) (attach.Device, error) {
	d, attached, err := s.findDevice(ctx, p.record)
	if err == nil && !attached {
		err = fault.New(fault.Unavailable, "the disk of volume %s is gone: unpublish and unstage the volume, then stage it again", p.record.VolumeID)
	}
	if err != nil {
		return attach.Device{}, err
	}
	if d.Path, err = filepath.EvalSymlinks(d.Path); err != nil {
		return attach.Device{}, fault.New(fault.Unavailable, "the device of volume %s is gone: %w", p.record.VolumeID, err)
	}
	return d, nil
}
