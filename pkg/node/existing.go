package node

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

type deviceNumber struct{ major, minor int }

// isDeviceBind reports whether the mount looks like a bind mount of a device node. The
// source of such a mount is a path inside a devtmpfs or tmpfs.
func isDeviceBind(i mount.Info) bool {
	canHoldDevices := i.FSType == "devtmpfs" || i.FSType == "tmpfs"
	return canHoldDevices && i.Root != "/"
}

// targetOf returns the protocol and the target that a device currently belongs to. A device
// with major number 0 has no target, because the kernel uses that number for filesystems
// without a disk.
func (s *Service) targetOf(n deviceNumber) (protocol string, t attach.Target, ok bool) {
	if n.major == 0 {
		return "", attach.Target{}, false
	}
	for _, protocol := range s.protocols() {
		if a, isDisk := s.attachers[protocol].(attach.DiskAttacher); isDisk {
			if t, ok := a.TargetOfDevice(n.major, n.minor); ok {
				return protocol, t, true
			}
		}
	}
	return "", attach.Target{}, false
}

// isVolumeDisk reports whether device n is the volume's disk. It normally compares the
// device's target with the target in the stage record. If the device no longer has a
// target, isVolumeDisk compares device numbers instead. A device number that was recorded
// before the last reboot never matches.
func (s *Service) isVolumeDisk(n deviceNumber, rec *stagerecord.Stage) bool {
	n = s.origin(n)
	if recognizer, ok := s.attacherOf(rec).(attach.DiskRecognizer); ok {
		return recognizer.IsDiskOf(rec.Target, n.major, n.minor)
	}
	if _, t, ok := s.targetOf(n); ok {
		return t.Key() == rec.Target.Key() && t.LUN == rec.Target.LUN
	}
	return rec.Boot == s.boot && n == deviceNumber{rec.Major, rec.Minor}
}

// isVolumeMount reports whether i is a mount of the volume's filesystem.
func (s *Service) isVolumeMount(i mount.Info, rec *stagerecord.Stage) bool {
	if rec.IsLocalDataset() {
		return isDatasetMount(i, rec.Target) && i.Target != rec.Target.Share
	}
	if rec.Kind() == volume.Filesystem {
		return volume.IsNFSFilesystem(i.FSType) && i.Source == rec.Source
	}
	return s.isVolumeDisk(deviceNumber{i.Major, i.Minor}, rec)
}

// isVolumeDeviceBind reports whether i is a bind mount of the volume's device node.
func (s *Service) isVolumeDeviceBind(i mount.Info, rec *stagerecord.Stage) bool {
	if rec.Kind() != volume.Disk || !isDeviceBind(i) {
		return false
	}
	major, minor, err := s.host.DeviceNumber(i.Target)
	return err == nil && s.isVolumeDisk(deviceNumber{major, minor}, rec)
}

// attacherOf returns nil if the volume's protocol is disabled.
func (s *Service) attacherOf(rec *stagerecord.Stage) attach.Attacher {
	if rec.Target.IsLocal() {
		return s.local
	}
	return s.attachers[rec.Protocol]
}

func (s *Service) attacher(rec *stagerecord.Stage) (attach.Attacher, error) {
	a := s.attacherOf(rec)
	if a == nil {
		return nil, fault.New(fault.Precondition, "protocol %s is not enabled on this node: enable it, and keep it enabled until all volumes that use it are unstaged", rec.Protocol)
	}
	return a, nil
}

// findDevice returns the volume's device and reports whether the volume is attached. For an
// attached volume, it updates the device number or NFS source in rec. It does not write rec
// to disk.
func (s *Service) findDevice(ctx context.Context, rec *stagerecord.Stage) (attach.Device, bool, error) {
	a, err := s.attacher(rec)
	if err != nil {
		return attach.Device{}, false, err
	}
	d, attached, err := a.Find(ctx, rec.Target)
	// Do not overwrite an NFS source that is already recorded. The source must match the mount
	// table, which shows the old address even after the server's address has changed.
	if err == nil && attached && rec.Source == "" {
		s.setDevice(rec, d)
	}
	return d, attached, err
}

func (s *Service) setDevice(rec *stagerecord.Stage, d attach.Device) {
	if rec.Kind() == volume.Filesystem {
		rec.Source = d.Path
		return
	}
	rec.Boot, rec.Major, rec.Minor = s.boot, int(d.Major), int(d.Minor)
}

// isStageActive reports whether the volume in a stage record is still staged. A block volume
// is staged while it is attached. A filesystem is staged while it is mounted at the staging
// path.
func (s *Service) isStageActive(ctx context.Context, rec *stagerecord.Stage) (active bool, err error) {
	var mounts []mount.Info
	if !rec.IsBlock() {
		if mounts, err = s.stagedMounts(ctx, rec.StagingPath); err != nil {
			return false, err
		}
	}
	return s.isStageActiveIn(ctx, rec, mounts)
}

// isStageActiveIn is like isStageActive, for a caller that has read the mounts at the staging
// path.
func (s *Service) isStageActiveIn(ctx context.Context, rec *stagerecord.Stage, mounts []mount.Info) (bool, error) {
	if rec.IsBlock() {
		if rec.Boot != s.boot {
			return false, nil
		}
		_, attached, err := s.findDevice(ctx, rec)
		return attached, err
	}
	return slices.ContainsFunc(mounts, func(i mount.Info) bool { return s.isVolumeMount(i, rec) }), nil
}

// findOtherStagingPath returns a path other than rec.StagingPath where the volume is
// currently staged. It returns "" if there is no such path.
func (s *Service) findOtherStagingPath(ctx context.Context, rec *stagerecord.Stage) (string, error) {
	all, err := s.records.ListStages(rec.VolumeID)
	if err != nil {
		return "", err
	}
	for _, other := range all {
		if other.StagingPath == rec.StagingPath || !other.IsSameVolume(rec) {
			continue
		}
		if live, err := s.isStageActive(ctx, other); err != nil || live {
			return other.StagingPath, err
		}
	}
	return "", nil
}

// findOtherMount returns a path other than the staging path where the volume is mounted, or ""
// if there is no such path. If deviceBinds is true, the search includes bind mounts of the
// volume's device node. Mount propagation can create copies of the staging mount, and these
// copies are ignored.
func (s *Service) findOtherMount(ctx context.Context, rec *stagerecord.Stage, deviceBinds bool) (string, error) {
	table, err := s.mounter.Mounts(ctx)
	if err != nil {
		return "", err
	}
	mounts, err := s.stagedMounts(ctx, rec.StagingPath)
	if err != nil {
		return "", err
	}
	for _, i := range table {
		staged := slices.ContainsFunc(mounts, func(h mount.Info) bool { return h.ID == i.ID || mount.IsPropagatedCopy(table, h, i) })
		if staged || isPoolMount(table, i, rec.Target) {
			continue
		}
		if s.isVolumeMount(i, rec) {
			return i.Target, nil
		}
		if deviceBinds && s.isVolumeDeviceBind(i, rec) {
			return i.Target, nil
		}
	}
	return "", nil
}

// recoverRecord rebuilds a lost stage record from an entry of the mount table. The mount
// must be of an NFS export or of one of this driver's disks. Otherwise recoverRecord
// returns fault.Precondition and does not try to guess from the volume ID or the path.
func (s *Service) recoverRecord(volumeID, stagingPath string, i mount.Info, n deviceNumber) (*stagerecord.Stage, error) {
	rec := &stagerecord.Stage{
		VolumeID: volumeID, StagingPath: stagingPath, Type: volume.Mount.String(),
		FSType: i.FSType, ReadOnly: i.ReadOnly(),
	}
	rec.Generation = s.generationOf(rec.Pool())
	if isLocal, err := s.recoverLocal(rec, i, n); isLocal || err != nil {
		return rec, err
	}
	if s.recoverNFS(rec, i) {
		return rec, s.checkUnclaimed(rec, i)
	}
	n = s.origin(n)
	if protocol, t, ok := s.targetOf(n); ok && t.Serial != "" {
		rec.Protocol, rec.Target = protocol, t
		rec.Boot, rec.Major, rec.Minor = s.boot, n.major, n.minor
		return rec, s.checkUnclaimed(rec, i)
	}
	return nil, foreignMountError(i, "which cannot be identified as volume "+volumeID)
}

// recoverRecordAtTarget rebuilds a lost stage record from the mount at a target path. Unlike
// recoverRecord, it can handle a block volume, which is published as a bind mount of a
// device node.
func (s *Service) recoverRecordAtTarget(volumeID string, i mount.Info) (*stagerecord.Stage, error) {
	if !isDeviceBind(i) {
		return s.recoverRecord(volumeID, "", i, deviceNumber{i.Major, i.Minor})
	}
	major, minor, err := s.host.DeviceNumber(i.Target)
	if err != nil {
		return nil, foreignMountError(i, "which is not a volume")
	}
	rec, err := s.recoverRecord(volumeID, "", i, deviceNumber{major, minor})
	if err == nil {
		rec.Type = volume.Block.String()
	}
	return rec, err
}

// checkUnclaimed returns an error if the export or disk in rec already appears
// in the stage record of another volume.
func (s *Service) checkUnclaimed(rec *stagerecord.Stage, i mount.Info) error {
	all, err := s.records.ListStages("")
	if err != nil {
		return err
	}
	for _, other := range all {
		isSameStorage := other.Protocol == rec.Protocol && other.Source == rec.Source && other.Target.Key() == rec.Target.Key()
		if isSameStorage && other.VolumeID != rec.VolumeID {
			return foreignMountError(i, "which is volume "+other.VolumeID)
		}
	}
	return nil
}

// foreignMountError returns the error for a mount that the driver must not touch.
func foreignMountError(i mount.Info, why string) error {
	return fault.New(fault.Precondition, "path %s has a %s mount of %s, %s: unmount it by hand if it is not needed",
		i.Target, i.FSType, i.Source, why)
}

// findCurrentMount returns the index of a mount of the volume, or -1. It prefers the staging mount, because the NFS
// mounts of an ended publication have the same source.
func (s *Service) findCurrentMount(table []mount.Info, rec *stagerecord.Stage) int {
	if at := slices.IndexFunc(table, func(i mount.Info) bool { return i.Target == mountPathOf(rec) && s.isVolumeMount(i, rec) }); at >= 0 {
		return at
	}
	return slices.IndexFunc(table, func(i mount.Info) bool { return s.isVolumeMount(i, rec) })
}
