// Package restic runs the program restic on a repository.
//
// It reports facts, and detects the failures that restic's exit status hides. It does not decide
// what to save or to keep. A failed save can leave a snapshot, so callers must record each success.
package restic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/base/lazy"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// The methods of Repository wrap these errors. They wrap the context's error if it has ended.
var (
	ErrNoRepository  = errors.New("the repository does not exist")
	ErrExists        = errors.New("the repository exists already")
	ErrWrongPassword = errors.New("the password is wrong")
	ErrLocked        = errors.New("the repository is locked")
	ErrStalled       = errors.New("restic made no progress")
	// ErrDamaged is the advice at the end of an error that lost or corrupt data can have caused.
	ErrDamaged = errors.New(verifyTarget)
)

const (
	// ImageName is the file that holds a disk in a snapshot.
	ImageName = "disk.img"
	// filesName is the directory that holds a filesystem in a snapshot. A backup of "." would omit the
	// metadata of the root, and fail on an empty filesystem.
	filesName = "data"

	defaultTimeout = 10 * time.Minute
)

// Secrets holds restic's environment variables, and optionally the server's CA in PEM format.
type Secrets struct {
	Env map[string]string
	CA  []byte
}

// Config describes a repository and how to reach it.
type Config struct {
	Program    *Program
	Runner     *run.Runner
	Repository string
	// Secrets is called for each process.
	Secrets func() (Secrets, error)
	// Options are the values of restic's flag -o.
	Options []string
	// BytesPerSecond limits each direction, except for listings and restores. Simultaneous saves of volumes
	// share it. Zero disables the limit.
	BytesPerSecond int64
	// Timeout limits the time without progress. The default is 10 minutes.
	Timeout time.Duration
	// LockWait limits the time that a save waits for another's lock. The default is an hour.
	LockWait time.Duration
	// Uptime returns the time since the host's boot. It can be nil.
	Uptime func() (time.Duration, error)
	// CacheDir holds the cache and temporary files, and WorkDir a mount point. Both are absolute paths
	// and are created on demand. Repositories can share them.
	CacheDir, WorkDir string
}

// Progress receives the number of bytes that are done. It can be nil, and must not block.
type Progress func(doneBytes int64)

// Mount mounts a filesystem at dir. It runs on a thread whose mount namespace only restic shares, so
// it must not switch goroutines. The filesystem is unmounted after each attempt.
type Mount func(dir string) error

// Repository is safe for concurrent use. Forget, Prune and Repair need restic's exclusive lock.
// They wait at most a minute for each other and for saves, and then fail with ErrLocked.
type Repository struct {
	config Config
	uplink uplink
	// lockers counts the running processes that take a lock.
	lockers *semaphore.Weighted
}

// New returns a Repository without accessing it.
func New(c Config) *Repository {
	c.Timeout, c.LockWait = cmp.Or(c.Timeout, defaultTimeout), cmp.Or(c.LockWait, defaultLockWait)
	return &Repository{config: c, uplink: uplink{lock: make(chan struct{}, 1)}, lockers: semaphore.NewWeighted(allLockers)}
}

// Init creates the repository, or returns ErrExists.
func (r *Repository) Init(ctx context.Context) error {
	_, err := r.attempt(ctx, command{args: []string{"init"}})
	return err
}

// ID returns the ID that restic has given the repository at its creation. It takes no lock.
func (r *Repository) ID(ctx context.Context) (string, error) {
	var text bytes.Buffer
	if _, err := r.attempt(ctx, command{args: []string{"cat", "config"}, isRead: true, data: &text}); err != nil {
		return "", err
	}
	var config struct{ ID string }
	if json.Unmarshal(text.Bytes(), &config) != nil || !idPattern().MatchString(config.ID) {
		return "", errors.New("`restic cat config` has printed no ID")
	}
	return config.ID, nil
}

var idPattern = lazy.Regexp(`^[0-9a-f]{64}$`)

// checkIDs refuses text that restic would take as a flag, a prefix or "latest".
func checkIDs(ids ...string) error {
	for _, id := range ids {
		if !idPattern().MatchString(id) {
			return fmt.Errorf("%q is not the full ID of a snapshot", id)
		}
	}
	return nil
}
