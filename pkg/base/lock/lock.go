// Package lock provides the locks that coordinate the Tarn processes on a host, and their goroutines.
package lock

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// HostDir is the directory for lock files that protect host-wide state. The runDir setting
// is unsuitable for these files, because each daemon can have its own runDir. Only root can
// create entries in /run, and systemd does not remove HostDir when a service stops.
const HostDir = "/run/tarn.locks"

// Dir returns the directory for lock files. For the root user, this is HostDir. Other users
// cannot create HostDir, so Dir returns runDir for them.
func Dir(runDir string) string {
	if os.Geteuid() != 0 {
		return runDir
	}
	return HostDir
}

// Open opens a lock file, creating the file and its directory if necessary. Open rejects
// symbolic links. It also rejects a file that another user owns, because that user could
// lock the file forever.
func Open(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err = unix.Fstat(int(f.Fd()), &st); err == nil && int(st.Uid) != os.Geteuid() {
		err = fmt.Errorf("lock file %s belongs to another user (uid %d): remove the file and make the directory writable only by root", path, st.Uid)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
