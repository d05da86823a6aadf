package zfs_test

import (
	"errors"
	"os"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func TestAClosedDirectoryKeepsItsGroupsAccess(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(dir, 0o750), zfs.CloseDirectory(dir, false)); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o750 {
		t.Errorf("got %+v, %v", info, err)
	}
}
