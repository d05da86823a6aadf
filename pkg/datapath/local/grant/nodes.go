package grant

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/lock"
)

const nodePrefix = "node-"

// Announce shows the controller that a node service runs on this machine, until the result is closed.
// The proof is a lock, because a file would outlast the node service.
func (s Store) Announce(nodeID string) (io.Closer, error) {
	f, err := lock.Open(filepath.Join(s.Dir, nodePrefix+nodeID))
	if err != nil {
		return nil, err
	}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot lock %s: %w", f.Name(), err), f.Close())
	}
	return f, nil
}

// Nodes returns the IDs of the node services that have run here since the boot, and whether each still runs.
func (s Store) Nodes() (map[string]bool, error) {
	ids, err := s.names(nodePrefix)
	isRunning := map[string]bool{}
	for _, id := range ids {
		f, err := os.Open(filepath.Join(s.Dir, nodePrefix+id))
		if err != nil {
			return nil, err
		}
		owner := unix.Flock_t{Type: unix.F_WRLCK}
		if err := errors.Join(unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &owner), f.Close()); err != nil {
			return nil, err
		}
		isRunning[id] = owner.Type != unix.F_UNLCK
	}
	return isRunning, err
}
