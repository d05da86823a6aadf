package dispatch

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Backups is like backup.Service for all hosts. Two hosts may or may not share the repository of a target, so it
// compares the backups that they list, and never their settings.
type Backups struct{ Fleet *Fleet }

// ErrNoTarget means that all hosts have answered, and that none has a backup target.
var ErrNoTarget = fault.New(fault.Precondition, "no storage host has a backup target: add one under backup.targets, and restart Tarn there")

// hostsWith returns the hosts that have a target, or any target for "". absent names the hosts that cannot be called.
func (b Backups) hostsWith(target string) (list []*Host, absent, _ error) {
	var known []string
	for _, h := range b.Fleet.Hosts {
		absent, known = errors.Join(absent, h.Err), append(known, h.Targets...)
		if target == "" && len(h.Targets) > 0 || slices.Contains(h.Targets, input.Word(target)) {
			list = append(list, h)
		}
	}
	switch {
	case len(list) > 0:
		return list, absent, nil
	case len(known) == 0:
		return nil, nil, cmp.Or(absent, ErrNoTarget)
	}
	return nil, nil, errors.Join(fault.New(fault.Invalid, "no backup target %q is configured: use one of %s", volume.Printable(target), volume.ShortList(distinct(known))), absent)
}

func distinct(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

// ownPools hides the pools that are not the router's.
func (b Backups) ownPools(s backup.Scope) backup.Scope {
	s.ExceptPools = b.Fleet.foreign
	return s
}

// serialized lets several hosts report at the same time. progress can be nil.
func serialized(progress backup.Progress) backup.Progress {
	var mu sync.Mutex
	return func(p admin.Progress) {
		mu.Lock()
		defer mu.Unlock()
		if progress != nil {
			progress(p)
		}
	}
}

// merged is the result of several hosts. A backup in a shared repository appears once.
type merged struct {
	backup.Result
	seen map[[2]string]bool
}

func (m *merged) fail(err error) {
	if err != nil {
		m.Failures = append(m.Failures, err.Error())
	}
}

func (m *merged) add(h *Host, r backup.Result, err error) {
	if m.seen == nil {
		m.seen = map[[2]string]bool{}
	}
	for _, row := range r.Backups {
		if key := [2]string{row.Target, row.ID}; !m.seen[key] {
			m.seen[key], m.Backups = true, append(m.Backups, row)
		}
	}
	for _, text := range r.Warnings {
		m.Warnings = append(m.Warnings, "host "+h.Name+": "+text)
	}
	for _, text := range r.Failures {
		m.Failures = append(m.Failures, "host "+h.Name+": "+text)
	}
	m.fail(err)
}

// addEach calls all hosts at once.
func (m *merged) addEach(hosts []*Host, work func(*Host) (backup.Result, error)) []backup.Result {
	results, errs := each(hosts, work)
	for i, h := range hosts {
		m.add(h, results[i], errs[i])
	}
	return results
}

// Init creates the repository on one host after the other, because they may share it.
func (b Backups) Init(ctx context.Context, req backup.InitRequest, progress backup.Progress) (backup.Result, error) {
	hosts, absent, failures := b.hostsWith(req.Target)
	var m merged
	for _, h := range hosts {
		r, err := call(ctx, h, api.InitBackups, req, progress)
		m.add(h, r, nil)
		failures = errors.Join(failures, err)
	}
	return m.Result, errors.Join(failures, absent)
}

// List returns the backups, sorted by claim.
func (b Backups) List(ctx context.Context, scope backup.Scope, progress backup.Progress) (backup.Result, error) {
	hosts, absent, err := b.hostsWith(scope.Target)
	m, _ := b.list(ctx, hosts, scope, progress)
	m.fail(absent)
	slices.SortStableFunc(m.Backups, func(x, y backup.Row) int {
		return cmp.Or(cmp.Compare(x.Target, y.Target), cmp.Compare(x.Label(), y.Label()))
	})
	return m.Result, err
}

func (b Backups) list(ctx context.Context, hosts []*Host, scope backup.Scope, progress backup.Progress) (m merged, byHost []backup.Result) {
	progress = serialized(progress)
	byHost = m.addEach(hosts, func(h *Host) (backup.Result, error) {
		return call(ctx, h, api.ListBackups, b.ownPools(scope), progress)
	})
	return m, byHost
}

// BackUp backs up each selected volume on the host that serves it.
func (b Backups) BackUp(ctx context.Context, scope backup.Scope, progress backup.Progress) (backup.Result, error) {
	if _, _, err := b.hostsWith(scope.Target); err != nil {
		return backup.Result{}, err
	}
	var m merged
	x, shares := b.Fleet.readIndex(ctx, b.Fleet.Pools...), shares{}
	isCertain := len(scope.Names) > 0
	for _, part := range scope.Parts() {
		isFound, isID := false, false
		for _, v := range x.volumes {
			if h, err := b.Fleet.hostOf(v.ID); err == nil && v.NeedsBackups && part.Matches(v.ID, v.UUID, v.Owner) && (scope.Target == "" || input.Word(scope.Target) == v.Target) {
				isFound, isID = true, isID || slices.Contains(part.Names, v.ID)
				shares.add(h, part.Names...)
			}
		}
		if isCertain = isCertain && isID; !isFound && x.unread == nil {
			m.fail(fault.New(fault.NotFound, "no host backs up anything for %s: see `tarn volumes`, and set a target with `tarn protect`", part))
		}
	}
	if !isCertain {
		m.fail(x.unread)
	}
	progress = serialized(progress)
	m.addEach(shares.hosts(b.Fleet), func(h *Host) (backup.Result, error) {
		own := scope
		own.Names, own.ExceptPools = shares[h], h.idlePools()
		return call(ctx, h, api.RunBackups, own, progress)
	})
	return m.Result, nil
}

// shares has the hosts that take part in a command, each with its part of the command's names.
type shares map[*Host][]string

func (s shares) add(h *Host, names ...string) { s[h] = distinct(append(s[h], names...)) }

func (s shares) hosts(f *Fleet) []*Host {
	return slices.DeleteFunc(slices.Clone(f.Hosts), func(h *Host) bool {
		_, takesPart := s[h]
		return !takesPart
	})
}
