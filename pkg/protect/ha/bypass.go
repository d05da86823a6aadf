package ha

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
)

// ErrBypassed means that a pool was imported from the disks below DRBD.
var ErrBypassed = errors.New("imported without DRBD")

// CheckImport returns ErrBypassed, with the remedy, if the host with this root directory has imported
// a pool from other devices than its DRBD volumes. It returns nil if the pool is not imported, or if
// volumes is 0. It runs no command and cannot block.
//
// A DRBD device can be opened only while it is primary, and then holds its disk exclusively. An imported pool is
// therefore on DRBD if all volumes are primary, and has bypassed DRBD otherwise.
func CheckImport(root fs.FS, pool string, volumes int) error {
	if volumes == 0 || !HasPool(root, pool) {
		return nil
	}
	// The pool can be exported and DRBD demoted between two readings. The second attempt covers a pool
	// that has also returned meanwhile.
	for range 2 {
		r, err := drbd.Read(root, volumes)
		if err != nil {
			return fmt.Errorf("cannot check that pool %s is on DRBD: %w", pool, err)
		}
		if r.IsPromoted() || !HasPool(root, pool) {
			return nil
		}
	}
	return fmt.Errorf("pool %[1]s is %[2]w, so this host's copy has changes that DRBD has not recorded: "+
		"run `zpool export %[1]s`, and see \"Undo an import without DRBD\" in docs/high-availability.md", pool, ErrBypassed)
}
