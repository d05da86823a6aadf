package zfs

import (
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// PoolAt returns the pool that holds a directory or would hold it, or "". dir must be absolute, clean and without symbolic
// links. PoolAt reads only the table.
func PoolAt(table []mount.Info, dir string) string {
	for ; ; dir = filepath.Dir(dir) {
		at := mount.MountsAt(table, dir)
		if len(at) > 0 && at[len(at)-1].FSType == "zfs" {
			return PoolOf(at[len(at)-1].Source)
		}
		if len(at) > 0 || dir == "/" {
			return ""
		}
	}
}
