//go:build guest

package zfs_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func TestGuestRootSurvivesAPowerLoss(t *testing.T) {
	t.Run("first call", func(t *testing.T) { setRootAndLosePower(t, false) })
	t.Run("retry", func(t *testing.T) { setRootAndLosePower(t, true) })
}

// setRootAndLosePower imports a copy of a live pool's disk, which lacks everything that was only in memory.
func setRootAndLosePower(t *testing.T, isRetry bool) {
	const pool, parameter = "powerloss", "/sys/module/zfs/parameters/zfs_txg_timeout"
	w, dir := guestWorld(t), t.TempDir()
	disk, root := filepath.Join(dir, "disk"), filepath.Join(dir, "root")
	usual, err := os.ReadFile(parameter)
	w.must(err, os.WriteFile(parameter, []byte("600"), 0))
	defer func() { w.must(os.WriteFile(parameter, usual, 0)) }()
	w.must(os.WriteFile(disk, nil, 0o600), os.Truncate(disk, 64<<20))
	realhost.Sh(t, "zpool", "create", "-o", "cachefile=none", "-m", root, pool, disk)
	defer realhost.Unmounting(t, "zpool", "destroy", pool)
	realhost.Sh(t, "zpool", "sync", pool)

	if isRetry {
		w.must(os.Chown(root, 1000, 1001), os.Chmod(root, 0o770))
	}
	w.works(w.SetRoot(t.Context(), root, zfs.Root{UID: 1000, GID: 1001, Mode: 0o770}))

	realhost.Sh(t, "cp", disk, disk+".copy")
	realhost.Unmounting(t, "zpool", "destroy", pool)
	w.must(os.Rename(disk+".copy", disk))
	realhost.Sh(t, "zpool", "import", "-f", "-o", "cachefile=none", "-d", disk, pool)
	equal(w, "owner and mode", realhost.Sh(t, "stat", "--printf", "%u:%g %a", root), "1000:1001 770")
}
