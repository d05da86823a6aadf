package node

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// datasetDir returns where a local dataset is staged. It cannot be the staging path itself, because the kubelet
// never unstages a filesystem that has another mount, as the storage host's own is (GetDeviceMountRefs).
func datasetDir(stagingPath string) string { return filepath.Join(stagingPath, "tarn-dataset") }

// mountPathOf returns where a volume is staged.
func mountPathOf(rec *stagerecord.Stage) string {
	if rec.IsLocalDataset() {
		return datasetDir(rec.StagingPath)
	}
	return rec.StagingPath
}

// hasDatasetDir must not be called for a mount point, which can be unresponsive.
func hasDatasetDir(stagingPath string) bool {
	info, err := os.Lstat(datasetDir(stagingPath))
	return err == nil && info.IsDir()
}

// stagedMounts returns the mounts at a staging path, or else those at its datasetDir.
func (s *Service) stagedMounts(ctx context.Context, stagingPath string) ([]mount.Info, error) {
	mounts, err := s.mounter.At(ctx, stagingPath)
	if err != nil || len(mounts) > 0 || !hasDatasetDir(stagingPath) {
		return mounts, err
	}
	return s.mounter.At(ctx, datasetDir(stagingPath))
}

// unmountStaged removes a result of stagedMounts, which can be empty. For a local volume, it leaves nothing that the
// controller would take for a user.
func (s *Service) unmountStaged(ctx context.Context, stagingPath string, mounts []mount.Info) error {
	var err error
	switch {
	case len(mounts) == 0:
	case mounts[0].Target == datasetDir(filepath.Dir(mounts[0].Target)):
		err = s.unmount(ctx, datasetDir(stagingPath))
	case strings.HasPrefix(mounts[len(mounts)-1].Source, "/dev/zd"):
		err = s.unmountZvol(ctx, stagingPath)
	default:
		err = s.unmount(ctx, stagingPath)
	}
	if err != nil || !hasDatasetDir(stagingPath) {
		return err
	}
	return s.disk.rmdir(datasetDir(stagingPath))
}

func (s *Service) unmountZvol(ctx context.Context, path string) error {
	if err := fence.Thaw(path); err != nil {
		return err
	}
	if err := s.unmount(ctx, path); err != nil {
		return err
	}
	return fence.DetachCopies(path)
}
