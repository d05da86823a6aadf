package fence

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// processReader is procs.Reader, except in tests.
type processReader interface {
	Walk(context.Context, procs.Filter, func(procs.Process, error)) error
	Inspect(pid int, filter procs.Filter) (procs.Process, error)
	HostNamespaces() ([]string, error)
	HostMounts() (own, first []mount.Info, err error)
	Mounts(procs.Process) ([]mount.Info, error)
	DeviceNodes(procs.Process) (map[string]uint64, error)
	Command(pid int) string
	PodUID(pid int) (string, error)
	Describe(pid int) string
}

// user is a process with its role.
type user struct {
	pid  int
	role role
	// timeout is the read that has made the process a suspect.
	timeout error
}

// usage is the result of one pass over the processes.
type usage struct {
	users []user
	// unread has the processes that do not count, although their files are unknown.
	unread []user
	// placeRoles has the highest role among the processes that have files open through the mounts at a place.
	placeRoles map[mount.Place]role
	// hasUnknownFiles is true if a read has timed out for any process.
	hasUnknownFiles bool
}

// from returns the users that have at least the given role.
func (u usage) from(least role) (list []user) {
	for _, user := range u.users {
		if user.role >= least {
			list = append(list, user)
		}
	}
	return list
}

// isBusyForReaders reports whether readers explain why a mount is busy. Otherwise the kernel's refusal may be the only
// sign of a writer, such as a process whose files are unknown.
func (u usage) isBusyForReaders(place mount.Place) bool {
	return u.placeRoles[place] == reader && !u.hasUnknownFiles
}

func ignoreGone(err error) error {
	if procs.IsGone(err) {
		return nil
	}
	return err
}

// filter returns nil for a volume without devices. It returns a copy, because an inspection can outlast its search.
func (s *survey) filter() procs.Filter {
	if len(s.devices) == 0 {
		return nil
	}
	return maps.Clone(s.devices)
}

// search returns the processes that have the volume open, or whose container has it. With an error, it still returns
// those that it has found.
func (s *survey) search(ctx context.Context) (found usage, failure error) {
	j, err := s.newJudge()
	if err != nil {
		return usage{}, err
	}
	found.placeRoles = map[mount.Place]role{}
	err = s.processes.Walk(ctx, s.filter(), func(p procs.Process, err error) {
		p, role, err := j.decide(p, err)
		switch {
		case role > bystander:
			found.users = append(found.users, user{p.PID, role, err})
		case ignoreGone(err) != nil:
			failure = fault.New(fault.Unavailable, "cannot check whether %s uses volume %s: %w", s.processes.Describe(p.PID), s.VolumeID, err)
		}
		if role < suspect && p.Unread != nil {
			found.unread = append(found.unread, user{p.PID, role, p.Unread})
		}
		found.hasUnknownFiles = found.hasUnknownFiles || p.Unread != nil || role == suspect
		for _, f := range p.Files {
			if place, isKnown := j.places[f.MountID]; isKnown {
				found.placeRoles[place] = max(found.placeRoles[place], role)
			}
		}
	})
	return found, errors.Join(err, failure)
}

// decide takes the result of an inspection, and repeats that once for a process that has moved to another namespace.
func (j judge) decide(p procs.Process, err error) (procs.Process, role, error) {
	if err != nil {
		return p, bystander, err
	}
	role, err := j.roleOf(p)
	if !errors.Is(err, procs.ErrMoved) {
		return p, role, err
	}
	if p, err = j.processes.Inspect(p.PID, j.filter()); err != nil {
		return p, bystander, err
	}
	role, err = j.roleOf(p)
	return p, role, err
}

// checkUnused fails while a process can write to the volume, or if that cannot be ruled out.
func (s *survey) checkUnused(ctx context.Context) (usage, error) {
	found, err := s.search(ctx)
	if blockers := found.from(suspect); len(blockers) > 0 {
		return found, InUseError(s.Grant, s.describe(blockers))
	}
	return found, err
}

// describe names one writer of each pod, and all other processes.
func (s *survey) describe(users []user) (names []string) {
	seen := map[string]bool{}
	for _, u := range users {
		name := s.processes.Describe(u.pid)
		uid, err := s.processes.PodUID(u.pid)
		isPodWriter := u.role == writer && err == nil && uid != ""
		switch {
		case u.timeout != nil:
			names = append(names, fmt.Sprintf("perhaps %s, which hangs and must end without --force (%v)", name, u.timeout))
		case !isPodWriter:
			names = append(names, name)
		case !seen[uid]:
			names, seen[uid] = append(names, name), true
		}
	}
	return names
}

// killWriters does not wait for the processes to exit.
func (s *survey) killWriters(ctx context.Context, log logrus.FieldLogger) error {
	found, searchErr := s.search(ctx)
	again, err := s.newJudge()
	if err != nil {
		return err
	}
	for _, u := range found.from(writer) {
		name := s.processes.Describe(u.pid)
		isKilled, killErr := again.killIfWriter(u.pid)
		err = errors.Join(err, ignoreGone(killErr))
		if isKilled {
			log.WithFields(logrus.Fields{"volume": s.VolumeID, "user": name}).Warn("killed local user")
		}
	}
	return errors.Join(searchErr, err)
}

// killIfWriter pins the process before the check, because the kernel may have reused its PID.
func (j judge) killIfWriter(pid int) (isKilled bool, _ error) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false, err
	}
	_, role, err := j.decide(j.processes.Inspect(pid, j.filter()))
	if role == writer {
		err = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0)
	}
	return role == writer, errors.Join(err, unix.Close(fd))
}
