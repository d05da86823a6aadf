// Package fence ends the local use of a volume. Removing an export cuts a remote writer off, but nothing
// can do that to a process on the storage host. So this package proves that no such process is left.
//
// It reads only the kernel's state, and therefore works without the node service, its records and the kubelet.
// It needs root, the host's PID namespace, and a mount namespace whose changes reach the host.
package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// settleTime is how long brief users such as udev get to close a volume.
	settleTime = 2 * time.Second
	// killTime is how long killed processes get to exit.
	killTime = 30 * time.Second
)

var backoff = retry.Backoff{First: 20 * time.Millisecond, Max: 500 * time.Millisecond}

// Fence ends the local use of volumes. Its methods take a description of the volume, which need not be a stored grant.
type Fence struct {
	Grants grant.Store
	Runner *run.Runner
	Log    logrus.FieldLogger
	// processes is nil, except in tests.
	processes processReader
}

// Writers describes the pods and processes that can write to a volume. If there are none, it describes any leftover
// mounts through which a new process could. It changes nothing.
func (f Fence) Writers(ctx context.Context, g grant.Grant) ([]string, error) {
	return f.describeUse(ctx, g, suspect, (*survey).leftovers)
}

// Users is like Writers, but adds what only keeps a dataset mounted: its readers, and the storage host's bind mounts.
func (f Fence) Users(ctx context.Context, g grant.Grant) ([]string, error) {
	return f.describeUse(ctx, g, reader, func(s *survey) []mount.Info { return append(s.leftovers(), s.binds...) })
}

func (f Fence) describeUse(ctx context.Context, g grant.Grant, least role, mounts func(*survey) []mount.Info) ([]string, error) {
	s, err := f.newSurvey(ctx, g)
	if err != nil {
		return nil, err
	}
	found, err := s.search(ctx)
	names := s.describe(found.from(least))
	if len(names) == 0 {
		for _, m := range mounts(s) {
			names = append(names, "the mount at "+m.Target)
		}
	}
	return names, err
}

// InUseError returns the refusal for a result of Writers.
func InUseError(g grant.Grant, users []string) error {
	return fault.New(fault.Precondition, "volume %[1]s is still in use on the storage host by %s: stop that, or end it with `tarn unpublish --force %[1]s %[3]s`",
		g.VolumeID, volume.ShortList(users), cmp.Or(g.Node, "NODE"))
}

// Release removes the leftover mounts and the grant of a volume, and makes its writes durable. While a process
// can write to the volume, Release changes nothing and returns fault.Precondition.
func (f Fence) Release(ctx context.Context, g grant.Grant) error {
	return within(ctx, settleTime, func() error { return f.release(ctx, g) })
}

// Evict is like Release, but first kills the writers. Even if it fails, no new container gets the volume.
func (f Fence) Evict(ctx context.Context, g grant.Grant) error {
	if err := f.Grants.Revoke(g.VolumeID); err != nil {
		return err
	}
	return within(ctx, killTime, func() error {
		s, err := f.newSurvey(ctx, g)
		if s == nil {
			return err
		}
		// The kubelet restarts a killed container at once.
		if err := errors.Join(err, s.coverLeftovers(), s.killWriters(ctx, f.Log)); err != nil {
			return err
		}
		return f.release(ctx, g)
	})
}

// within retries until try succeeds or the time is up. The last attempt begins after the limit, because a
// single one can take that long on a busy host. If ctx interrupts an attempt, the previous one has the better error.
func within(ctx context.Context, limit time.Duration, try func() error) error {
	var err error
	end := time.Now().Add(limit)
	for range backoff.Attempts(ctx) {
		isLast := time.Now().After(end)
		result := try()
		if isInterrupted := ctx.Err() != nil && errors.Is(result, ctx.Err()); isInterrupted {
			break
		}
		if result == nil || isLast {
			return result
		}
		err = result
	}
	return cmp.Or(err, ctx.Err())
}

func (f Fence) release(ctx context.Context, g grant.Grant) error {
	return f.Grants.Remove(g.VolumeID, func() error {
		s, err := f.newSurvey(ctx, g)
		if err != nil {
			return err
		}
		found, err := s.checkUnused(ctx)
		if err != nil {
			return err
		}
		if err := s.detachLoops(ctx, blockdev.New(f.Runner)); err != nil { // they keep the kubelet's bind mounts busy
			return err
		}
		if len(s.leftovers()) > 0 {
			if err := f.Grants.Revoke(g.VolumeID, s.pods...); err != nil { // a retry cannot read the pods from the mounts
				return err
			}
			removeErr := s.removeLeftovers(found, f.Log)
			// A container can start until the last mount is gone, so check again.
			if _, err := s.checkUnused(ctx); removeErr != nil || err != nil {
				return cmp.Or(removeErr, err)
			}
		}
		for _, u := range found.unread {
			f.Log.WithFields(logrus.Fields{"volume": g.VolumeID, "process": s.processes.Describe(u.pid)}).WithError(u.timeout).
				Warn("ignored a hung process that has no mount of the volume")
		}
		if g.IsDisk() {
			return f.releaseDisk(ctx, s)
		}
		return s.sync()
	})
}

// withFile calls use with a read-only descriptor.
func withFile(path string, use func(fd int) error) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err == nil {
		err = errors.Join(use(fd), unix.Close(fd))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
