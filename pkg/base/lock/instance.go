package lock

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Instance is a lock on the name of a driver instance. It ensures that only one daemon
// manages the instance's exports. There is one lock file per protocol, because an NFS-only
// daemon and an iSCSI-only daemon do not interfere.
//
// The files are locked with OFD locks (see fcntl(2)) rather than flock(2). A command-line
// tool can test an OFD lock without acquiring it, so the test never blocks a daemon that is
// starting.
type Instance struct {
	// Dir holds the lock files.
	Dir string
	// Name is the instance name, including the IQN prefix.
	Name string
	// Protocols and Parents come from the configuration of this process.
	Protocols, Parents []string

	mu   sync.Mutex
	held []*os.File
}

// Daemon describes the running daemon that has locked an instance. The fields are empty if
// the daemon has just acquired the lock and has not yet written the lock file.
type Daemon struct {
	PID     int      `json:"pid"`
	Parents []string `json:"parents"`
}

// String returns the daemon's process ID and parent datasets, for use in messages.
func (d Daemon) String() string {
	return fmt.Sprintf("tarn process %d (parent %s)", d.PID, strings.Join(d.Parents, ", "))
}

// Advice tells the user what to do when two daemons have the same instance name.
const Advice = "give this daemon and its nodes another `instance` (--instance), or serve all pools from one daemon"

func (i *Instance) path(protocol string) string {
	sum := sha256.Sum256([]byte(i.Name))
	return filepath.Join(i.Dir, fmt.Sprintf("instance-%x-%s.lock", sum[:8], protocol))
}

// Take acquires the lock of every configured protocol. The locks are held until Close is
// called. Take is idempotent. If it fails, it releases the locks that it has acquired.
//
// If another daemon has a lock, the error depends on that daemon's parent datasets. If the
// daemon shares a parent dataset with this process, for example during an upgrade, the error
// is fault.Unavailable. Otherwise, the error is fault.Precondition.
func (i *Instance) Take() error {
	err := i.takeAll()
	if !errors.Is(err, unix.EAGAIN) {
		return err
	}
	rival, found, err := i.Rival()
	if err != nil {
		return err
	}
	if found {
		return fault.New(fault.Precondition, "instance %s is in use by %s: %s", i.Name, rival, Advice)
	}
	return fault.New(fault.Unavailable, "another process serves parent %s as instance %s: stop one of the two daemons", strings.Join(i.Parents, " or "), i.Name)
}

func (i *Instance) takeAll() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.held != nil {
		return nil
	}
	// Acquire the locks in sorted order. Otherwise, two daemons that start together could each
	// get one lock, and both would fail.
	for _, protocol := range slices.Compact(slices.Sorted(slices.Values(i.Protocols))) {
		if err := i.take(protocol); err != nil {
			return errors.Join(fmt.Errorf("cannot lock instance %s: %w", i.Name, err), i.release())
		}
	}
	return nil
}

func (i *Instance) take(protocol string) error {
	f, err := Open(i.path(protocol))
	if err != nil {
		return err
	}
	i.held = append(i.held, f)
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		return err
	}
	if err := f.Truncate(0); err != nil {
		return err
	}
	return json.NewEncoder(f).Encode(Daemon{PID: os.Getpid(), Parents: i.Parents})
}

// Close releases the locks. The kernel releases them when the process dies.
func (i *Instance) Close() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.release()
}

// Remove deletes the lock files of an instance that no daemon will use again.
func (i *Instance) Remove() error {
	for _, protocol := range i.Protocols {
		if err := os.Remove(i.path(protocol)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (i *Instance) release() (err error) {
	for _, f := range i.held {
		err = errors.Join(err, f.Close())
	}
	i.held = nil
	return err
}

// Rival looks for a daemon that has locked this instance but shares no parent dataset with
// this process.
func (i *Instance) Rival() (Daemon, bool, error) {
	return i.find(func(d Daemon) bool { return len(d.Parents) > 0 && !slices.ContainsFunc(d.Parents, i.hasParent) })
}

// CheckIdle returns fault.Unavailable if a running daemon manages the given parent dataset.
func (i *Instance) CheckIdle(parent string) error {
	d, found, err := i.find(func(d Daemon) bool { return slices.Contains(d.Parents, parent) })
	if found {
		return fault.New(fault.Unavailable, "another process serves parent %s (tarn process %d): stop that process, or run `tarn unpublish` with the --endpoint of that process", parent, d.PID)
	}
	return err
}

// CheckParents compares this process's configuration with the running daemon. It returns
// fault.Precondition if the daemon manages a parent dataset that is not configured here.
func (i *Instance) CheckParents() error {
	d, found, err := i.find(func(d Daemon) bool {
		return slices.ContainsFunc(d.Parents, func(parent string) bool { return !i.hasParent(parent) })
	})
	if found {
		return fault.New(fault.Precondition, "%s has the same instance name but manages other pools: run this command with the configuration of that daemon", d)
	}
	return err
}

func (i *Instance) hasParent(parent string) bool { return slices.Contains(i.Parents, parent) }

// find returns the first running daemon for which the match function returns true. It does not
// create files or acquire locks.
func (i *Instance) find(match func(Daemon) bool) (Daemon, bool, error) {
	for _, protocol := range i.Protocols {
		d, err := readDaemon(i.path(protocol))
		if err != nil {
			return Daemon{}, false, fmt.Errorf("cannot read the lock of instance %s: %w", i.Name, err)
		}
		if match(d) {
			return d, true, nil
		}
	}
	return Daemon{}, false, nil
}

// readDaemon returns the daemon that has locked the given file. If the file is not locked,
// the result is an empty Daemon.
func readDaemon(path string) (d Daemon, err error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return d, nil
	}
	if err != nil {
		return d, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	state := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &state); err != nil || state.Type == unix.F_UNLCK {
		return d, err
	}
	if record := json.NewDecoder(f); record.More() {
		err = record.Decode(&d)
	}
	return d, err
}
