package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/tarn-csi/tarn/test/poll"
)

// sharedDisk is one guest's use of a disk that several guests can use at once.
//
// The guests share one server and its cache, as hosts share the cache of a disk in an enclosure. The cache is lost when the
// last guest ends. A cache for each guest would hide the multihost heartbeats of ZFS, which are written without a flush.
type sharedDisk struct {
	file  *os.File // the disk, which the server locks
	dir   string   // holds the server's socket and log
	users *os.File // dir, on which each guest holds a shared lock
}

// serveShared starts the disk's server unless it runs. It returns a second server that forwards to the first, so that the
// disk can hang for one guest alone.
func serveShared(socket, path string, delayMS int) (*diskServer, error) {
	state, err := lockSharedDisks()
	if err != nil {
		return nil, err
	}
	defer state.Close()
	d, err := openShared(state.Name(), path)
	if err != nil {
		return nil, err
	}
	s, err := d.join(socket, delayMS)
	if err != nil {
		return nil, errors.Join(err, d.close())
	}
	s.shared = d
	return s, nil
}

// lockSharedDisks locks the state directory, so that one guest at a time joins or leaves a shared disk.
func lockSharedDisks() (*os.File, error) {
	path, err := stateDir()
	if err != nil {
		return nil, err
	}
	state, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := poll.Within(diskTime).Wait(context.Background(), "the lock of "+path, poll.Done(func() (bool, error) { return tryLock(state) })); err != nil {
		return nil, errors.Join(err, state.Close())
	}
	return state, nil
}

func openShared(state, path string) (d *sharedDisk, err error) {
	var stat syscall.Stat_t
	if err := syscall.Stat(path, &stat); err != nil {
		return nil, err
	}
	d = &sharedDisk{dir: filepath.Join(state, fmt.Sprintf("shared-%d-%d", stat.Dev, stat.Ino))}
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return nil, err
	}
	if d.users, err = os.Open(d.dir); err != nil {
		return nil, err
	}
	if d.file, err = os.Open(path); err != nil {
		return nil, errors.Join(err, d.users.Close())
	}
	return d, nil
}

func (d *sharedDisk) join(socket string, delayMS int) (*diskServer, error) {
	first, err := tryLock(d.users)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(d.users.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); err != nil {
		return nil, err
	}
	common := filepath.Join(d.dir, "nbd")
	forward := nbdkit(socket, "--foreground", "nbd", "socket="+common, "shared=true")
	if !first {
		return startServer(socket, forward)
	}
	if err := os.RemoveAll(common); err != nil { // a killed runner leaves the socket behind
		return nil, err
	}
	file, err := claim(d.file.Name())
	if err != nil {
		return nil, err
	}
	defer file.Close()
	// The server forks into the background, and exits when its last client disconnects. In the foreground, nbdkit 1.32 would
	// exit with this process. With several threads for a client, it can abort when that client dies during its requests.
	server := cachedFile(common, file, delayMS, "--filter=exitlast", "--threads=1", "--log=stderr", "--pidfile", common+".pid")
	if _, err := startServer(common, server); err != nil {
		return nil, err
	}
	s, err := startServer(socket, forward)
	if err != nil {
		return nil, errors.Join(err, killByFile(common+".pid"))
	}
	return s, nil
}

func killByFile(pidFile string) error {
	pid, err := strconv.Atoi(tail(pidFile, 1))
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", pidFile, err)
	}
	return syscall.Kill(pid, syscall.SIGKILL)
}

// leave ends the guest's forwarding server. For the last guest, it also waits until the disk's server has ended.
func (d *sharedDisk) leave(forward *diskServer) error {
	state, err := lockSharedDisks()
	if err != nil {
		return errors.Join(err, forward.kill(), d.close())
	}
	defer state.Close()
	defer d.close()
	if err := forward.kill(); err != nil {
		return err
	}
	if last, err := tryLock(d.users); err != nil || !last {
		return err
	}
	if err := poll.Within(diskTime).Wait(context.Background(), "the server of "+d.file.Name()+" to end", poll.Done(func() (bool, error) { return tryLock(d.file) })); err != nil {
		return err
	}
	return os.RemoveAll(d.dir)
}

func (d *sharedDisk) close() error { return errors.Join(d.file.Close(), d.users.Close()) }
